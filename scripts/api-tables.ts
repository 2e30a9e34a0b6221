/**
 * `npm run api-tables`: writes the tables of etcd's messages and calls (src/gateway/messages) from src/gateway/proto.
 * What a .proto cannot say stands in the lists at the top.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import protobuf from "protobufjs";

/** Fields of 64 bits with these names are ids, of which every bit counts: bigint. All others count something: number. */
const IDS = new Set(["ID", "lease", "cluster_id", "member_id", "memberID", "targetID", "leader", "watch_id"]);

/** Strings, but the store has them as bytes already, or the door has to see whether they are UTF-8. */
const AS_BYTES = new Set(["User.roles", "HealthCheckRequest.service"]);

/** Where a message contains itself, the compiler cannot infer its type: these fields are typed as any message. */
const CIRCLES = new Set(["RequestOp.request_txn", "ResponseOp.response_txn"]);

/** Messages that are used by themselves: the name they are exported by, and their comment. */
const EXPORTS: Readonly<Record<string, readonly [name: string, comment?: string]>> = {
  ResponseHeader: ["responseHeader"],
  KeyValue: ["keyValue"],
  WatchCreateRequest: ["watchCreateRequest"],
  AlarmMember: ["alarmMember", "Also as etcd keeps it in its database."],
  User: ["authUser", "A user as etcd keeps it in its database."],
  Role: ["authRole", "A role as etcd keeps it in its database."],
  LeaderKey: ["leaderKey", "What somebody who leads shows to go on or to resign."],
};

interface Output {
  readonly file: string;
  readonly about: string;
  /** For each .proto, the name of the table with its calls. */
  readonly tables: Readonly<Record<string, string>>;
  /** What stands before the messages. */
  readonly head: string;
}

const OUTPUTS: readonly Output[] = [
  {
    file: "etcd-api.ts",
    about: "etcd's API by tables. The door reads and writes what is not hot by them, clients everything.",
    tables: { "etcd.proto": "rpcs" },
    head: `import { type MessageType, messageType } from "../../grpc/protobuf/message-type.ts";

      /** One RPC: its path on the wire and its messages. */
      export interface Rpc<Request = MessageType, Response = MessageType> {
        readonly path: string;
        readonly request: Request;
        readonly response: Response;
      }

      export function rpc<Request, Response>(path: string, request: Request, response: Response): Rpc<Request, Response> {
        return { path: \`/etcdserverpb.\${path}\`, request, response };
      }`,
  },
  {
    file: "auth-api.ts",
    about: "etcd's Auth service by tables.",
    tables: { "auth.proto": "authRpcs" },
    head: `import { messageType } from "../../grpc/protobuf/message-type.ts";
      import { type Rpc, responseHeader, rpc } from "./etcd-api.ts";`,
  },
  {
    file: "concurrency-api.ts",
    about: "etcd's Lock and Election services by tables.",
    tables: { "lock.proto": "lockRpcs", "election.proto": "electionRpcs" },
    head: `import { messageType } from "../../grpc/protobuf/message-type.ts";
      import { keyValue, type Rpc, responseHeader } from "./etcd-api.ts";`,
  },
  {
    file: "health-api.ts",
    about: "gRPC's Health service by tables.",
    tables: { "health.proto": "healthRpcs" },
    head: `import { messageType } from "../../grpc/protobuf/message-type.ts";
      import type { Rpc } from "./etcd-api.ts";`,
  },
];

const root = resolve(import.meta.dirname, "..");
const protoPath = (name: string): string => join(root, "src/gateway/proto", name);

/** "HashKV" is "hashKv". */
function camelCase(name: string): string {
  return name[0]!.toLowerCase() + name.slice(1).replace("KV", "Kv");
}

function constantName({ name }: protobuf.Type): string {
  return EXPORTS[name]?.[0] ?? camelCase(name);
}

function kindText(field: protobuf.FieldBase): string {
  const { name, type, resolvedType } = field;
  const fullName = `${field.parent!.name}.${name}`;
  if (resolvedType instanceof protobuf.Type)
    return `()${CIRCLES.has(fullName) ? ": MessageType" : ""} => ${constantName(resolvedType)}`;
  if (resolvedType instanceof protobuf.Enum) {
    if (Object.values(resolvedType.values).some((value, i) => value !== i))
      throw new Error(`${fullName}: the tables have only enums that count from 0 without a gap`);
    return JSON.stringify(Object.keys(resolvedType.values));
  }
  if (AS_BYTES.has(fullName)) return '"bytes"';
  if (type === "int64") return IDS.has(name) ? '"id"' : '"int64"';
  if (type === "uint64") return IDS.has(name) ? '"unsignedId"' : '"int64"';
  // The compiler refuses a kind that the codec does not have.
  return `"${type}"`;
}

/** On the wire a map is a list of these. */
function entryText(field: protobuf.MapField): string {
  const fields = `key: [1, "${field.keyType}"], value: [2, ${kindText(field)}]`;
  return `const ${field.name}Entry = messageType("Entry", { ${fields} });`;
}

function fieldText(field: protobuf.Field): string {
  const kind = field.map ? `() => ${field.name}Entry` : kindText(field);
  return `${field.name}: [${field.id}, ${kind}${field.repeated || field.map ? ', "repeated"' : ""}]`;
}

function messageText({ name, fieldsArray }: protobuf.Type): string {
  return `messageType("${name}", { ${fieldsArray.map(fieldText).join(", ")} })`;
}

function constantText(type: protobuf.Type): string {
  const [exported, comment] = EXPORTS[type.name] ?? [];
  const before = `${comment === undefined ? "" : `/** ${comment} */\n`}${exported === undefined ? "" : "export "}`;
  return `${before}const ${constantName(type)} = ${messageText(type)};`;
}

function callText(method: protobuf.Method, refer: (type: protobuf.Type) => string): string {
  const service = method.parent!;
  const packageName = service.parent!.fullName.slice(1);
  const path = `${service.name}/${method.name}`;
  const [request, response] = [refer(method.resolvedRequestType!), refer(method.resolvedResponseType!)];
  return packageName === "etcdserverpb"
    ? `rpc("${path}", ${request}, ${response})`
    : `{ path: "/${packageName}.${path}", request: ${request}, response: ${response} }`;
}

/** Messages and services, in the order of their files. */
function declarations(namespace: protobuf.Namespace): protobuf.ReflectionObject[] {
  return namespace.nestedArray.flatMap((each) => [
    each,
    ...(each instanceof protobuf.Namespace ? declarations(each) : []),
  ]);
}

function outputText({ about, tables, head }: Output, all: readonly protobuf.ReflectionObject[]): string {
  const inFile = (proto: string) => all.filter(({ filename }) => filename === protoPath(proto));
  const methodsOf = (proto: string) =>
    inFile(proto).flatMap((each) => (each instanceof protobuf.Service ? each.methodsArray : []));
  const protos = Object.keys(tables);
  const types = protos.flatMap(inFile).filter((each) => each instanceof protobuf.Type);
  const inFields = new Set(types.flatMap((type) => type.fieldsArray.map((field) => field.resolvedType)));
  const inCalls = protos
    .flatMap(methodsOf)
    .flatMap((method) => [method.resolvedRequestType, method.resolvedResponseType]);
  // A message that belongs to one call alone stands in it.
  const isInline = (type: protobuf.Type) =>
    !(type.name in EXPORTS) && !inFields.has(type) && inCalls.filter((each) => each === type).length === 1;
  const refer = (type: protobuf.Type) => (isInline(type) ? messageText(type) : constantName(type));
  const tableTexts = Object.entries(tables).map(([proto, name]) => {
    const calls = methodsOf(proto).map((method) => `${camelCase(method.name)}: ${callText(method, refer)}`);
    return `export const ${name} = {\n${calls.join(",\n")} } satisfies { readonly [name: string]: Rpc };`;
  });
  const notice = `Written by \`npm run api-tables\` from ${protos.join(" and ")}: do not change it by hand.`;
  const constants = types.filter((type) => !isInline(type)).map(constantText);
  const entries = types
    .flatMap((type): protobuf.FieldBase[] => type.fieldsArray)
    .filter((field) => field instanceof protobuf.MapField)
    .map(entryText);
  return [`/**\n * ${about}\n * ${notice}\n */\n${head}`, ...constants, ...entries, ...tableTexts].join(
    "\n\n",
  );
}

function formatted(path: string, text: string): string {
  const biome = join(root, "node_modules/@biomejs/biome/bin/biome");
  const options = { cwd: root, input: text, encoding: "utf8" } as const;
  return execFileSync(process.execPath, [biome, "format", `--stdin-file-path=${path}`], options);
}

/** What the files have to hold, by their paths from the root of the repository. */
export function apiTables(): Map<string, string> {
  const protos = OUTPUTS.flatMap(({ tables }) => Object.keys(tables)).map(protoPath);
  const schema = new protobuf.Root().loadSync(protos, { keepCase: true });
  schema.resolveAll();
  const all = declarations(schema);
  return new Map(
    OUTPUTS.map((output) => {
      const path = `src/gateway/messages/${output.file}`;
      return [path, formatted(path, outputText(output, all))];
    }),
  );
}

if (import.meta.main) for (const [path, text] of apiTables()) writeFileSync(join(root, path), text);
