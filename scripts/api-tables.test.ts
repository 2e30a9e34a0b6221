import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { apiTables } from "./api-tables.ts";

test("the tables of etcd's API are what the .proto files give", () => {
  for (const [path, text] of apiTables()) {
    const committed = readFileSync(join(import.meta.dirname, "..", path), "utf8");
    assert.equal(committed, text, `${path} is not what the .proto gives: npm run api-tables writes it`);
  }
});
