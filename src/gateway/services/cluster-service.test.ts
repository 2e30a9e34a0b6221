import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { startGateway } from "../testing/fixture.ts";

const CLUSTER = "/etcdserverpb.Cluster";
const SIGNED = "9 masters change with the signatures of the operators: kmmr member";
const EXISTS = "9 etcdserver: Peer URLs already exists";
const LEARNER = { ID: "7", peerURLs: ["https://m5:2380"] };

/** The master "local", and the learner m5. */
async function twoMembers(context: TestContext) {
  const { client, backend } = await startGateway(context);
  const learner = { number: 1, id: 7n, name: "m5", peerUrls: LEARNER.peerURLs, clientUrls: [] };
  backend.listed = [...backend.members(), { ...learner, isLearner: true }];
  const refused = async (call: string, request: object = {}) => {
    const { code, details } = await client.failure(`${CLUSTER}/${call}`, request);
    return `${code} ${details}`;
  };
  return { client, backend, refused, voter: { ID: String(backend.memberId) } };
}

test("calls that would change the members say which command does it", async (context) => {
  const { refused, voter } = await twoMembers(context);
  const at = (url: string) => ({ peerURLs: [url] });
  for (const [call, request, command] of [
    ["MemberAdd", at("https://10.0.0.5:2380"), "add 10.0.0.5 --peer-port 2380"],
    ["MemberAdd", { ...at("http://cp6:80"), isLearner: true }, "add cp6 --peer-port 80 --learner"],
    ["MemberAdd", at("https://[fd00::5]:2380"), "add NEW-NAME=fd00::5 --peer-port 2380"],
    ["MemberUpdate", { ...voter, ...at("https://cp6:2380") }, "replace local cp6 --peer-port 2380"],
    ["MemberUpdate", { ID: "7", ...at("https://m5:2390") }, "replace m5 NEW-NAME=m5 --peer-port 2390"],
    ["MemberPromote", { ID: "7" }, "promote m5"],
    ["MemberRemove", voter, "remove local"],
  ] as const) {
    assert.equal(await refused(call, request), `${SIGNED} ${command}`);
  }
});

test("what etcd refuses is refused with its words", async (context) => {
  const { refused, voter } = await twoMembers(context);
  assert.equal(await refused("MemberPromote", voter), "9 etcdserver: can only promote a learner member");
  assert.equal(await refused("MemberUpdate", { ID: "8" }), "5 etcdserver: member not found");
  assert.equal(await refused("MemberAdd", { peerURLs: LEARNER.peerURLs }), EXISTS);
  assert.equal(await refused("MemberUpdate", { ...LEARNER, ...voter }), EXISTS);
  for (const peerURLs of [
    [],
    ["cp6"],
    ["https://cp6"],
    ["https://a;reboot:1"],
    ["https://--help:1"],
    ["https://a:1", "b"],
  ])
    assert.equal(await refused("MemberAdd", { peerURLs }), "3 etcdserver: given member URLs are invalid");
});

test("an update to the URL that a member has is done", async (context) => {
  const { client } = await twoMembers(context);
  const { members } = await client.unary(`${CLUSTER}/MemberUpdate`, LEARNER);
  assert.deepEqual(members, (await client.unary(`${CLUSTER}/MemberList`, {})).members);
  assert.deepEqual(
    (members as { isLearner: boolean }[]).map(({ isLearner }) => isLearner),
    [false, true],
  );
});

test("a master that may not know the newest view says neither done nor not found", async (context) => {
  const { backend, refused } = await twoMembers(context);
  backend.failWith = "noLeader";
  assert.match(await refused("MemberUpdate", LEARNER), /^14 /);
  assert.match(await refused("MemberRemove", { ID: "8" }), /^14 /);
  // That is looked at before anything else, and before who asks.
  assert.match(await refused("MemberAdd", { peerURLs: [] }), /^3 /);
});
