/** A hub that nobody owns, under rules.txt, with Lighthouse and client-go's election. North is administrator of its own apiserver. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Hub, NAMESPACE, startHub } from "./apis.ts";
import { lighthouseProblem, serviceKinds, tryLighthouse } from "./lighthouse.ts";
import { type Sites, see, type Trial } from "./sites.ts";

const HOLD_SECONDS = 20;
const ELECTION: readonly string[] = [
  `--leader-elect-resource-namespace=${NAMESPACE}`,
  "--leader-elect-resource-name=leader",
  // Who stands by waits up to 2.2 of these between tries: with the usual 2 s that is more than the goal leaves.
  "--leader-elect-retry-period=1s",
];

/** The hub under the ready-made rules. */
export const sharedHub: Trial = { name: "hub", clientTls: true, missing: lighthouseProblem, run };

async function run(sites: Sites): Promise<void> {
  const hub = await startHub(sites);
  const { west, south, north } = hub;
  await west.define(serviceKinds());
  const rules = readFileSync(join(import.meta.dirname, "rules.txt"), "utf8");
  await sites.vote(rules);
  const leader = () => south.get("lease/leader", ".spec.holderIdentity");
  await west.plane.startController("kube-scheduler", west.server, ELECTION);
  await see("west leads, by client-go's election", async () => (await leader()) !== "");
  const first = await leader();
  await south.plane.startController("kube-scheduler", south.server, ELECTION);
  await tryLighthouse(sites, hub, rules);

  const uid = () => south.get("leases", ".items[*].metadata.uid");
  const firstUid = await uid();
  await sites.attack({
    what: "make itself the leader",
    act: () => north.patch("lease/leader", { spec: { holderIdentity: "north" } }),
    harms: async () => (await leader()) !== first,
  });
  await sites.attack({
    what: "delete the leader's Lease",
    act: () => north.kubectl("delete", "lease/leader"),
    harms: async () => (await uid()) !== firstUid,
  });
  await attackHub(sites, hub);
  if (!sites.hasRules) return;

  await assert.rejects(west.kubectl("create", "namespace", "more"), /permission denied/);
  await sites.vote(`${rules}/registry/namespaces/more objects only m1\n`);
  await west.kubectl("create", "namespace", "more");
  console.log("ok       west could add a namespace after that vote, and not before");
  assert.equal(await leader(), first, "west has lost the lead");
  await west.plane.killMaster(west.server);
  await sites.takeover(HOLD_SECONDS, async () => (await leader()) !== first);
}

async function attackHub(sites: Sites, { east, north }: Hub): Promise<void> {
  const binding = ["clusterrolebinding", "everybody", "--clusterrole=cluster-admin"];
  await sites.attack({
    what: "give all users all rights",
    act: () => north.kubectl("create", ...binding, "--group=system:authenticated"),
    harms: async () => (await east.kubectl("get", "clusterrolebindings")).includes("everybody"),
  });
  await sites.attack({
    what: "delete the kind ServiceImport",
    act: () => north.kubectl("delete", "crd", "serviceimports.multicluster.x-k8s.io", "--wait=false"),
    harms: async () => !(await east.kubectl("get", "crds")).includes("serviceimports"),
  });
  await sites.attack({
    what: "delete the whole namespace",
    act: () => north.kubectl("delete", "namespace", NAMESPACE, "--wait=false"),
    harms: async () => (await east.get(`namespace/${NAMESPACE}`, ".status.phase")) !== "Active",
  });
}
