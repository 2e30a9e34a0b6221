/** The thread of a client that attacks; it is ended from outside. */
import { workerData } from "node:worker_threads";
import { CLIENT_ATTACKS, type Door } from "./client-attacks.ts";
import { heldRequests } from "./held-requests.ts";
import { KEY_ATTACKS } from "./key-attacks.ts";

const { name, door } = workerData as { readonly name: string; readonly door: Door };
await [...CLIENT_ATTACKS, ...KEY_ATTACKS, heldRequests].find((attack) => attack.name === name)!.run(door);
