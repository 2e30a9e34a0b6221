/** What starts a master on its host, as files beside its config: a unit of systemd, a static pod for the kubelet. */
import { resolve } from "node:path";
import { stringify } from "yaml";
import { INITIAL_SETTINGS } from "../replica/settings.ts";
import { isLoopback } from "./address.ts";
import type { PlannedMaster } from "./deployment.ts";
import { heapLimitNeededMib } from "./heap-limit.ts";
import { CONTAINER_HEAP_SHARE } from "./v8-flags.ts";

/** Where a master's files lie on its host. */
export const HOST_FOLDER = "/etc/kmmr";
/** As whom it runs there: a number that no system gives to anybody, the same in a unit and in a container. */
export const SERVICE_USER = 65_532;
export const SERVICE_USER_NAME = "kmmr";

export const SERVICE_KINDS = ["systemd", "pod"] as const;
export type ServiceKind = (typeof SERVICE_KINDS)[number];

export const SERVICE_FILES: Readonly<Record<ServiceKind, string>> = {
  systemd: "kmmr.service",
  pod: "kmmr-pod.yaml",
};

/** What starts masters, and how large they may become. */
export interface Services {
  readonly kinds: readonly ServiceKind[];
  /** Name of the container image. */
  readonly image: string;
  readonly quotaBytes?: number | undefined;
  readonly masters: number;
}

const MIB = 2 ** 20;
/** docs/configuration.md, "Quota and memory": what clients may take up, and all else. */
const BESIDE_QUOTA_MIB = 1024 + 1536;
const FURTHER_MASTER_MIB = 52;

/** More than a master ever takes, without what the system keeps of its files; and enough for the heap that its quota needs. */
export function memoryMaxMib({ quotaBytes = INITIAL_SETTINGS.quotaBytes, masters }: Services): number {
  const taken =
    Math.ceil(quotaBytes / MIB) + BESIDE_QUOTA_MIB + FURTHER_MASTER_MIB * Math.max(0, masters - 4);
  return Math.max(taken, Math.ceil(heapLimitNeededMib(quotaBytes, 0)! / CONTAINER_HEAP_SHARE));
}

/** A master's data directory on its host. */
export function dataFolderOf(dataDir: string): string {
  return resolve(HOST_FOLDER, dataDir);
}

function systemdUnit(master: PlannedMaster, services: Services): string {
  return `# Master ${master.name}. On its host, it goes to /etc/systemd/system.
[Unit]
Description=KmMR, the store of the Kubernetes control plane (${master.name})
After=network.target
# Without its disk it would take its data for lost.
RequiresMountsFor=${HOST_FOLDER} ${dataFolderOf(master.dataDir)}
StartLimitIntervalSec=0

[Service]
ExecStart=kmmr node --config ${HOST_FOLDER}/kmmr.yaml
User=${SERVICE_USER_NAME}
Restart=always
RestartSec=1
# A mistake in the config, a damaged log: somebody has to look at it.
RestartPreventExitStatus=2 3
KillMode=mixed
TimeoutStopSec=15
LimitNOFILE=65536
# More than a master ever takes with its quota: raise it with that.
MemoryMax=${memoryMaxMib(services)}M
OOMScoreAdjust=-900

ProtectSystem=strict
ReadWritePaths=${HOST_FOLDER} ${dataFolderOf(master.dataDir)}
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectProc=invisible
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
NoNewPrivileges=yes
CapabilityBoundingSet=
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
RemoveIPC=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service @pkey
SystemCallErrorNumber=EPERM
UMask=0077

[Install]
WantedBy=multi-user.target
`;
}

function staticPod(master: PlannedMaster, services: Services): string {
  const data = dataFolderOf(master.dataDir);
  const host = isLoopback(master.clientListenHost) ? master.clientListenHost : "127.0.0.1";
  const probe = (path: string, failureThreshold: number) => ({
    httpGet: { host, port: master.metricsPort, path },
    periodSeconds: 10,
    timeoutSeconds: 15,
    failureThreshold,
  });
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name: "kmmr",
      namespace: "kube-system",
      labels: { component: "kmmr", tier: "control-plane" },
    },
    spec: {
      hostNetwork: true,
      priorityClassName: "system-node-critical",
      terminationGracePeriodSeconds: 15,
      securityContext: {
        runAsNonRoot: true,
        runAsUser: SERVICE_USER,
        runAsGroup: SERVICE_USER,
        seccompProfile: { type: "RuntimeDefault" },
      },
      containers: [
        {
          name: "kmmr",
          image: services.image,
          imagePullPolicy: "IfNotPresent",
          args: ["node", "--config", `${HOST_FOLDER}/kmmr.yaml`],
          securityContext: {
            allowPrivilegeEscalation: false,
            readOnlyRootFilesystem: true,
            capabilities: { drop: ["ALL"] },
          },
          resources: {
            requests: { cpu: "200m", memory: "512Mi" },
            limits: { memory: `${memoryMaxMib(services)}Mi` },
          },
          // Alive is who answers. Ready is who also has a quorum for a read.
          startupProbe: probe("/livez", 24),
          livenessProbe: probe("/livez", 8),
          readinessProbe: probe("/readyz", 3),
          volumeMounts: [
            { name: "config", mountPath: HOST_FOLDER },
            { name: "data", mountPath: data },
          ],
        },
      ],
      volumes: [
        { name: "config", hostPath: { path: HOST_FOLDER, type: "Directory" } },
        { name: "data", hostPath: { path: data, type: "Directory" } },
      ],
    },
  };
  return `# Master ${master.name}. On its host, it goes to /etc/kubernetes/manifests.\n${stringify(pod)}`;
}

/** Text of the file that starts this master in that way. */
export function serviceText(kind: ServiceKind, master: PlannedMaster, services: Services): string {
  return kind === "systemd" ? systemdUnit(master, services) : staticPod(master, services);
}
