/**
 * `kmmr put` and `kmmr get`: enough to try a cluster on a machine without etcdctl.
 */

import { Command } from "commander";
import { prefixEnd } from "../base/bytes.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { callAny } from "./call-any.ts";
import { CommandError } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

interface KvOptions extends TargetOptions {
  readonly prefix?: boolean;
  readonly output: OutputFormat;
}

async function put(key: string, value: string, options: KvOptions): Promise<void> {
  const request = { key: toByteString(key), value: toByteString(value) };
  const { header } = await callAny(options, "write", (client) => client.call(rpcs.put, request));
  const revision = header?.revision ?? 0;
  console.log(options.output === "json" ? JSON.stringify({ key, revision }) : `OK (revision ${revision})`);
}

async function get(key: string, options: KvOptions): Promise<void> {
  const from = toByteString(key);
  const request = options.prefix === true ? { key: from, range_end: prefixEnd(from) } : { key: from };
  const { kvs = [] } = await callAny(options, "read", (client) => client.call(rpcs.range, request));
  const shown = kvs.map((kv) => ({
    key: toText(kv.key),
    value: toText(kv.value),
    modRevision: kv.mod_revision ?? 0,
    version: kv.version ?? 0,
  }));
  if (options.output === "json") console.log(JSON.stringify(shown));
  else for (const { key, value } of shown) console.log(`${key}\n${value}`);
  if (shown.length === 0 && options.prefix !== true) throw new CommandError(`there is no key "${key}"`);
}

const toByteString = (text: string): string => Buffer.from(text).toString("latin1");
const toText = (bytes = ""): string => Buffer.from(bytes, "latin1").toString();

/** The `put` command. */
export function putCommand(): Command {
  const command = new Command("put")
    .description("write one key (for everything else: etcdctl)")
    .argument("<key>")
    .argument("<value>");
  withTargetOptions(command).addOption(outputOption()).action(put);
  return withExamples(
    command,
    ["kmmr put greeting hello", "kmmr put greeting hello --output json"],
    ["0  done", "1  not done", "2  wrong use", "4  unknown: sent and not answered, it may have been done"],
  );
}

/** The `get` command. */
export function getCommand(): Command {
  const command = new Command("get").description("read one key, or all with a prefix").argument("<key>");
  withTargetOptions(command)
    .option("--prefix", "all keys that start with it")
    .addOption(outputOption())
    .action(get);
  return withExamples(command, ["kmmr get greeting", "kmmr get /registry/ --prefix --output json"]);
}
