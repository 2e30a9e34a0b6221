import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import test from "node:test";
import { splitTarget } from "./request-target.ts";
import { startGateway } from "./testing/fixture.ts";

test("a target is a path and a query, behind a host or without one", () => {
  for (const before of ["", "http://a:1", "HTTPS://[::1]"]) {
    const { path, query } = splitTarget(`${before}/readyz?exclude=a%20b&exclude=?&verbose`);
    assert.deepEqual([path, query.getAll("exclude"), query.has("verbose")], ["/readyz", ["a b", "?"], true]);
  }
  assert.equal(splitTarget("/livez").query.size, 0);
});

test("no part of a target is read as the name of a host", async (context) => {
  const { port } = await startGateway(context);
  const statusOf = async (path: string): Promise<number> => {
    const [response] = await once(http.get({ port, host: "127.0.0.1", path, agent: false }), "response");
    return response.resume().statusCode;
  };
  const paths = ["//x/livez", "/\\x/livez", "http://xn--%/livez", "/livez"];
  assert.deepEqual(await Promise.all(paths.map(statusOf)), [404, 404, 200, 200]);
});
