import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { parse, parseAllDocuments } from "yaml";
import { configText, type PlannedMaster } from "./deployment.ts";
import { heapLimitNeededMib } from "./heap-limit.ts";
import { type Services, serviceText } from "./services.ts";
import { heapLimitMib } from "./v8-flags.ts";

const MIB = 2 ** 20;
const master: PlannedMaster = {
  name: "cp1",
  host: "10.0.0.1",
  peerPort: 2380,
  clientPort: 2379,
  metricsPort: 12_381,
  listenHost: "0.0.0.0",
  clientListenHost: "127.0.0.1",
  dataDir: "/srv/kmmr",
};

function memoryMaxMib(services: Services): number {
  const pod = parse(serviceText("pod", master, services));
  const inPod = Number(/^(\d+)Mi$/.exec(pod.spec.containers[0].resources.limits.memory)![1]);
  const inUnit = Number(/^MemoryMax=(\d+)M$/m.exec(serviceText("systemd", master, services))![1]);
  assert.equal(inUnit, inPod);
  return inPod;
}

test("within its limit of memory a master has the heap that its quota needs", () => {
  for (const quotaMib of [16, 2048, 8192, 65_536]) {
    const quotaBytes = quotaMib * MIB;
    const limitMib = memoryMaxMib({ kinds: [], image: "x", quotaBytes, masters: 10 });
    const heapBytes = heapLimitMib(2 ** 50, limitMib * MIB) * MIB;
    assert.equal(heapLimitNeededMib(quotaBytes, heapBytes), undefined, `${quotaMib} MiB`);
  }
  // As docs/configuration.md says.
  assert.equal(memoryMaxMib({ kinds: [], image: "x", masters: 4 }), 4.5 * 1024);
});

test("a pod has the folders of its config, and is asked where that listens", () => {
  const services = { kinds: [], image: "example.org/kmmr:1", masters: 4 };
  const { spec } = parse(serviceText("pod", master, services));
  const [container] = spec.containers;
  const config = parse(configText(master, { clientTls: true }));
  assert.equal(container.image, services.image);
  for (const probe of [container.startupProbe, container.livenessProbe, container.readinessProbe]) {
    assert.equal(`http://${probe.httpGet.host}:${probe.httpGet.port}`, config.metrics.listen);
  }
  const folders = container.volumeMounts.map(({ mountPath }: { mountPath: string }) => mountPath);
  assert.deepEqual(folders, ["/etc/kmmr", config.dataDir]);
  assert.match(serviceText("systemd", master, services), /^ReadWritePaths=\/etc\/kmmr \/srv\/kmmr$/m);
});

test("a master runs as nobody special, gains no privileges, and can write in its own folders only", () => {
  const services = { kinds: [], image: "x", masters: 4 };
  const unit = serviceText("systemd", master, services).split("\n");
  for (const line of ["User=kmmr", "NoNewPrivileges=yes", "CapabilityBoundingSet=", "ProtectSystem=strict"])
    assert.ok(unit.includes(line), line);

  const manifests = readFileSync(new URL("../../deploy/kustomize/masters.yaml", import.meta.url), "utf8");
  const ofHub = parseAllDocuments(manifests).filter((one) => one.get("kind") === "StatefulSet");
  const pods = [parse(serviceText("pod", master, services)), ...ofHub.map((one) => one.toJS().spec.template)];
  assert.equal(pods.length, 5);
  for (const { spec } of pods) {
    assert.equal(spec.securityContext.runAsNonRoot, true);
    assert.equal(spec.securityContext.seccompProfile.type, "RuntimeDefault");
    for (const { securityContext } of [...(spec.initContainers ?? []), ...spec.containers]) {
      assert.deepEqual(securityContext, {
        allowPrivilegeEscalation: false,
        readOnlyRootFilesystem: true,
        capabilities: { drop: ["ALL"] },
      });
    }
  }
});
