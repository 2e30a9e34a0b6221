/** Holds docs/etcd-compatibility.md to the tables of etcd's API: a new call or field needs a word there. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { authRpcs } from "../src/gateway/messages/auth-api.ts";
import { electionRpcs, lockRpcs } from "../src/gateway/messages/concurrency-api.ts";
import { type Rpc, rpcs } from "../src/gateway/messages/etcd-api.ts";
import { healthRpcs } from "../src/gateway/messages/health-api.ts";
import type { MessageType } from "../src/grpc/protobuf/message-type.ts";

const page = readFileSync(join(import.meta.dirname, "../docs/etcd-compatibility.md"), "utf8");
// Not merged into one table: two of them have a call `watch`.
const tables = [rpcs, authRpcs, lockRpcs, electionRpcs, healthRpcs];
const calls = tables
  .flatMap((table) => Object.values<Rpc>(table))
  .map((rpc) => {
    const [service, method] = rpc.path.split(".").at(-1)!.split("/") as [string, string];
    return { ...rpc, service, method };
  });

/** The cells of the page's table whose first column has this title. */
function rowsOf(title: string): string[][] {
  const table = page.split("\n\n").find((block) => block.startsWith(`| ${title} |`))!;
  const lines = table.split("\n").slice(2);
  return lines.map((line) => line.slice(2, -2).split(" | "));
}

const quotedIn = (text: string): string[] => text.match(/(?<=`)\w+(?=`)/g) ?? [];

/** The names of the fields of these messages, and of all that is in them. */
function fieldsOf(messages: readonly MessageType[]): Set<string> {
  const types = new Set(messages);
  for (const { fields } of types)
    for (const { kind } of fields) if (typeof kind === "function") types.add(kind());
  return new Set([...types].flatMap(({ fields }) => fields.map(({ name }) => name)));
}

test("the page has every call, and no other", () => {
  const named = rowsOf("call")
    .flatMap(([cell]) => cell!.split("; "))
    .filter((group) => group !== "gRPC's reflection")
    .flatMap((group) => {
      const [service, methods = service!] = group.split(": ");
      return methods.split(", ").map((method) => `${service!.split(".").at(-1)}/${method}`);
    });
  assert.deepEqual(named.sort(), calls.map(({ service, method }) => `${service}/${method}`).sort());
});

test("the page has every field of each service's requests and answers, and no other", () => {
  const rows = rowsOf("service");
  const inEachAnswer = quotedIn(rows.find(([first]) => first === "all")![2]!);
  for (const [service, own] of Map.groupBy(calls, (call) => call.service)) {
    const [, requests = "", answers = ""] = rows.find(([first]) => first === service) ?? [];
    assert.deepEqual(new Set(quotedIn(requests)), fieldsOf(own.map(({ request }) => request)));
    // Health is gRPC's own service, and knows no header of etcd's.
    const header = service === "Health" ? [] : inEachAnswer;
    assert.deepEqual(
      new Set([...header, ...quotedIn(answers)]),
      fieldsOf(own.map(({ response }) => response)),
    );
  }
});

test("a field that is said to differ is one of the call that is named with it", () => {
  for (const [cell] of rowsOf("field")) {
    // Words such as "of each header" name no call.
    for (const [, names, method] of cell!.matchAll(/(`.+?`) of ([A-Z]\w+)?/g)) {
      const meant = calls.filter((call) => method === undefined || call.method === method);
      const known = fieldsOf(meant.flatMap(({ request, response }) => [request, response]));
      for (const name of quotedIn(names!)) assert.ok(known.has(name), `${name} in: ${cell}`);
    }
  }
});
