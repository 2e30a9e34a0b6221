import assert from "node:assert/strict";
import { request as httpRequest } from "node:http";
import { after, before, describe, test } from "node:test";
import { LocalBackend } from "../gateway/testing/local-backend.ts";
import type { ConvictionRecord } from "../replica/convictions.ts";
import type { Restraint } from "../replica/overview.ts";
import { op } from "../store/test-kit.ts";
import type { KeyHistory, LiveView } from "./contract.ts";
import { MasterPage } from "./master-page.ts";

const TOKEN = "a-token-of-22-letters.";

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

describe("the page of a master", () => {
  const backend = new LocalBackend();
  const restraints: Restraint[] = [];
  const page = new MasterPage({
    token: TOKEN,
    backend,
    overview: () => ({
      electedBy: [],
      restraints,
      unlinked: [],
      members: [
        {
          linked: false,
          silentMs: undefined,
          decided: 0,
          agrees: undefined,
          isSuspect: false,
          refusedWork: 0,
        },
      ],
    }),
    takeLongestWaitMs: () => 7.4,
    onFault: (error) => {
      throw error;
    },
  });
  let port = 0;
  before(async () => {
    port = await page.listen({ host: "127.0.0.1", port: 0 });
  });
  after(() => page.close());

  /** Asks as nobody's browser does: fetch would set Host and Origin itself. */
  const ask = (path: string, headers: Record<string, string> = {}, method = "GET", body = "") =>
    new Promise<Answer>((resolve, reject) => {
      const options = { port, path, method, headers: { authorization: `Bearer ${TOKEN}`, ...headers } };
      const asked = httpRequest(options, (response) => {
        let text = "";
        response.setEncoding("utf8");
        response.on("data", (part: string) => {
          text += part;
        });
        response.on("end", () =>
          resolve({ status: response.statusCode!, headers: response.headers, body: text }),
        );
      });
      asked.on("error", reject);
      asked.end(body);
    });

  test("its files are for everybody on this machine, its data for who has the token", async () => {
    const files = await ask("/", { authorization: "" });
    assert.equal(files.status, 200);
    assert.match(String(files.headers["content-security-policy"]), /^default-src 'none'; script-src 'self';/);
    for (const authorization of ["", "Bearer ", `Bearer ${"x".repeat(22)}`, TOKEN]) {
      for (const path of ["/api/live", "/api/key?key=a", "/api/keys", "/api/proofs"]) {
        assert.equal((await ask(path, { authorization })).status, 401, `${path} with "${authorization}"`);
      }
    }
  });

  test("other sites get nothing, under whatever name they reach it", async () => {
    for (const headers of [
      { host: "attacker.example" },
      { host: `localhost.attacker.example:${port}` },
      { host: `127.0.0.1:${port}`, origin: "https://attacker.example" },
      { host: `127.0.0.1:${port}`, origin: `http://127.0.0.1:${port + 1}` },
      { host: `127.0.0.1:${port}`, origin: "null" },
    ]) {
      assert.equal((await ask("/api/keys", headers)).status, 403, JSON.stringify(headers));
      assert.equal((await ask("/", headers)).status, 403, JSON.stringify(headers));
    }
    for (const host of [`localhost:${port}`, "127.0.0.1:9999", `[::1]:${port}`]) {
      assert.equal((await ask("/api/keys", { host, origin: `http://${host}` })).status, 200, host);
    }
  });

  test("nothing else is there, and nothing large is taken", async () => {
    for (const path of ["/api/nothing", "/../package.json", "/constructor", "/tsconfig.json", "//", "/%"]) {
      assert.equal((await ask(path)).status, 404, path);
    }
    assert.equal((await ask("/api/live", {}, "POST")).status, 404);
    const length = { "content-length": "5000" };
    assert.equal((await ask("/api/keys", length, "GET", "x".repeat(5000))).status, 413);
  });

  test("the history of a key: newest first, with text, bytes and deletions", async () => {
    const key = "<b>ключ</b>";
    const name = Buffer.from(key).toString("latin1");
    backend.execute(op.put(name, Buffer.from("первый")));
    backend.execute(op.put(name, new Uint8Array([0, 1, 255])));
    backend.execute(op.put(name, Buffer.from("ж".repeat(5000))));
    backend.execute(op.delete(name));
    assert.deepEqual(JSON.parse((await ask(`/api/keys?prefix=${encodeURIComponent("<")}`)).body), {
      keys: [],
    });
    backend.execute(op.put(name, new Uint8Array(0)));
    assert.deepEqual(JSON.parse((await ask(`/api/keys?prefix=${encodeURIComponent("<")}`)).body), {
      keys: [key],
    });
    const { versions } = JSON.parse(
      (await ask(`/api/key?key=${encodeURIComponent(key)}`)).body,
    ) as KeyHistory;
    assert.deepEqual(
      versions.map(({ type, revision, text, isCut, sizeBytes }) => [type, revision, text, isCut, sizeBytes]),
      [
        ["put", 6, "", false, 0],
        ["delete", 5, "", false, 0],
        ["put", 4, "ж".repeat(2048), true, 10_000],
        ["put", 3, null, false, 3],
        ["put", 2, "первый", false, 12],
      ],
    );
  });

  test("a look at a key with many or large versions reads some of them", async () => {
    for (let i = 0; i < 60; i++) backend.execute(op.put("many", `${i}`));
    for (let i = 0; i < 12; i++) backend.execute(op.put("large", "x".repeat(1024 * 1024)));
    for (const [key, count] of [
      ["many", 50],
      ["large", 4],
    ] as const) {
      const { versions, isCut } = JSON.parse((await ask(`/api/key?key=${key}`)).body) as KeyHistory;
      assert.deepEqual([versions.length, isCut], [count, true]);
    }
  });

  test("it is live: all that is kept at first, then what is new", async () => {
    restraints.push({ member: 0, from: "fast_path" }, { member: 1, from: "leading" });
    backend.dissents.push({ member: 1, what: "signed another execution" } as ConvictionRecord);
    for (const member of [1, 0]) backend.convictions.push({ member, by: 0 } as ConvictionRecord);
    const response = await fetch(`http://127.0.0.1:${port}/api/live`, {
      headers: { authorization: `Bearer ${TOKEN}` },
    });
    restraints.push({ member: 0, from: "leading" });
    backend.dissents.push({ member: 0, what: "signed another state" } as ConvictionRecord);
    page.trace({ kind: "regency", regency: 2, leader: 0 });
    backend.execute(op.put("a", "1"), op.put("a", "2"));
    const views: LiveView[] = [];
    let text = "";
    for await (const part of response.body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      const messages = text.split("\n\n");
      text = messages.pop()!;
      for (const message of messages) views.push(JSON.parse(message.replace(/^data: /, "")) as LiveView);
      if (views.length >= 2) break;
    }
    const [first, second] = views;
    assert.deepEqual([first!.master, first!.leader, first!.isFirst], ["local", "local", true]);
    assert.deepEqual([second!.isFirst, second!.samples.length, second!.samples[0]!.waitMs], [false, 1, 7]);
    assert.deepEqual(
      second!.happenings.map((happening) => happening.text),
      ["local leads now (regency 2)"],
    );
    assert.deepEqual(second!.revision - first!.revision, 2);
    assert.deepEqual(
      first!.caught.map(({ isMember }) => isMember),
      [false, true],
    );
    const heldAgainst = ({ masters }: LiveView) => [masters[0]!.isBarred, masters[0]!.dissents];
    assert.deepEqual(heldAgainst(first!), [false, []]);
    assert.deepEqual(heldAgainst(second!), [true, ["signed another state"]]);
  });

  test("pages that stay open are bounded, and do not keep others out", async () => {
    const open = await Promise.all(
      Array.from({ length: 16 }, () =>
        fetch(`http://127.0.0.1:${port}/api/live`, { headers: { authorization: `Bearer ${TOKEN}` } }),
      ),
    );
    assert.ok(open.every(({ status }) => status === 200));
    assert.equal((await ask("/api/live")).status, 503);
    assert.equal((await ask("/api/keys")).status, 200);
    await Promise.all(open.map(({ body }) => body!.cancel()));
  });
});

test("the page names a master as slow once it has cost the fast path for half a minute", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const restraints: Restraint[] = [{ member: 0, from: "fast_path" }];
  const page = new MasterPage({
    token: TOKEN,
    backend: new LocalBackend(),
    overview: () => ({ electedBy: [], restraints, unlinked: [], members: [] }),
    takeLongestWaitMs: () => 0,
    onFault: (error) => assert.ifError(error),
  });
  const port = await page.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => page.close());
  const isSlowAfter = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) t.mock.timers.tick(1_000);
    const headers = { authorization: `Bearer ${TOKEN}` };
    const { body } = await fetch(`http://127.0.0.1:${port}/api/live`, { headers });
    let text = "";
    for await (const part of body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      if (text.endsWith("\n\n")) break;
    }
    return (JSON.parse(text.replace(/^data: /, "")) as LiveView).masters[0]!.isSlow;
  };
  assert.deepEqual([await isSlowAfter(10), await isSlowAfter(20)], [false, true]);
});
