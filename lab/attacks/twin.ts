/**
 * Makes a real master one of two with the same keys: loaded before the `kmmr` command (`node --import`), it has links to some
 * members only. Their numbers come on file descriptor 3, a line of JSON each time that they change. It tells no lie of its own.
 */
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { Core } from "../../src/consensus/core.ts";
import { Roster } from "../../src/node/roster.ts";
import { Replica } from "../../src/replica/replica.ts";
import { type LinkPeer, Links } from "../../src/transport/links.ts";

/** Until the first line: `twins.ts` keeps the second process alone. */
let isLinked: (peer: LinkPeer) => boolean = () => process.env.KMMR_LAB_ALONE === undefined;
let peers: readonly LinkPeer[] = [];
let links: Links | undefined;

createInterface({ input: new Socket({ fd: 3 }).unref() }).on("line", (line) => {
  const part = JSON.parse(line) as number[];
  isLinked = ({ index }) => part.includes(index);
  links?.replacePeers(peers.filter(isLinked));
});

const { peersOf } = Roster.prototype;
Roster.prototype.peersOf = function (self) {
  peers = peersOf.call(this, self);
  return peers.filter(isLinked);
};

const { listen } = Links.prototype;
Links.prototype.listen = function () {
  links = this;
  return listen.call(this);
};

// An honest process ends when it learns of the other one.
Object.defineProperty(Replica.prototype, "outlivedBy", { get: () => undefined });

// A bundle under a number that is decided is dropped unread, and would attack nothing: each goes on where the other one is.
const { nextInstance } = Core.prototype;
Core.prototype.nextInstance = function (...given) {
  const { incarnation, seq } = this.table.at(this.self);
  if (incarnation === this.incarnation) this.nextSeq = Math.max(this.nextSeq, seq + 1);
  nextInstance.apply(this, given);
};
