/** Lies that convict nobody, though a false state or result comes on record: the others go on in spite of them. */
import { equalBytes } from "../base/bytes.ts";
import { decodeBundle } from "../consensus/bundle.ts";
import type { ExecutionReport, Message, MessageType } from "../consensus/messages.ts";
import { acceptStatement, checkpointStatement, writeStatement } from "../consensus/statements.ts";
import type { Value } from "../consensus/value.ts";
import { replicas } from "./contradictions.ts";
import { forgedBundle, isMisled, type Lie, otherProposal, spoilt, stopAfter } from "./lie.ts";

const HOUR_MS = 3_600_000;

/** Keeps messages of these kinds back. */
function withheld(about: string, ...types: readonly MessageType[]): Lie {
  return { about, make: () => (message) => (types.includes(message.type) ? [] : undefined) };
}

/** Says something else in messages of one kind; nothing new is signed. */
function changed<T extends MessageType>(
  about: string,
  type: T,
  change: (message: Extract<Message, { type: T }>) => Message,
): Lie {
  const make = () => (message: Message) =>
    message.type === type ? [change(message as Extract<Message, { type: T }>)] : undefined;
  return { about, make };
}

/** Proposes another value than its own replica would, to all alike. */
export function proposing(about: string, change: (value: Value, self: number) => Partial<Value>): Lie {
  return {
    about,
    make(liar) {
      /** The last ballot in which it proposed something else. */
      let bent: { readonly regency: number; readonly cid: number } | undefined;
      return (message) => {
        // Its replica votes for the right value: it would be caught for two votes instead.
        if (message.type === "write")
          return message.regency === bent?.regency && message.cid <= bent.cid ? [] : undefined;
        if (message.type !== "propose") return undefined;
        const other = otherProposal(liar, message, (value) => change(value, liar.self));
        if (equalBytes(other.value, message.value)) return undefined;
        bent = message;
        return [other];
      };
    },
  };
}

/** Says each vote when the next one is due. */
const lateVotes: Lie = {
  about: "says each of its votes one too late",
  make() {
    const kept = new Map<string, Message>();
    return (message, to) => {
      if (message.type !== "write" && message.type !== "accept") return undefined;
      const name = `${message.type} ${to}`;
      const before = kept.get(name);
      kept.set(name, message);
      return before === undefined ? [] : [before];
    };
  },
};

const oneEar: Lie = {
  about: "speaks with all masters but one",
  make: (liar) => (_, to) => (isMisled(liar, to, undefined) ? [] : undefined),
};

const hiddenWrites: Lie = {
  about: "gives its clients' writes to the leader alone",
  make: () => (message, to, leader) => (message.type === "bundle" && to !== leader ? [] : undefined),
};

const falseName: Lie = {
  about: "writes in the name of another master, too",
  make: (liar) => (message) => {
    if (message.type !== "bundle") return undefined;
    const { membership, self, hasher } = liar;
    const bundle = decodeBundle(hasher, membership.digest, message.bundle);
    return [message, forgedBundle(liar, { ...bundle, origin: (self + 1) % membership.n })];
  },
};

const rebellion: Lie = {
  about: "asks for another leader all the time",
  make: (liar) => (message) =>
    message.type === "heartbeat" ? [message, stopAfter(liar, message)] : undefined,
};

/** Once a bundle with it is decided no later start of this master could write. */
const lastNumber: Lie = {
  about: "writes under the highest number that a start of a master can have, too",
  make(liar) {
    const first = { origin: liar.self, incarnation: Number.MAX_SAFE_INTEGER, seq: 1 };
    const last = forgedBundle(liar, { ...first, operations: [replicas("0")] });
    return (message) => (message.type === "bundle" ? [message, last] : undefined);
  },
};

const falseState: Lie = {
  about: "signs a state that nobody has, and hands out spoilt parts of it",
  make({ membership, signer }) {
    return (message) => {
      if (message.type === "stateReply" && message.reply.length > 0) {
        return [{ ...message, reply: spoilt(message.reply) }];
      }
      if (message.type !== "checkpoint") return undefined;
      const root = spoilt(message.root);
      const signature = signer.sign(checkpointStatement(membership.digest, message.cid, root));
      return [{ ...message, root, signature }];
    };
  },
};

function otherResult<T extends ExecutionReport>(report: T): T {
  return { ...report, executionHash: spoilt(report.executionHash) };
}

const falseResult: Lie = {
  about: "says that it executed something else, and signs that in its votes",
  make({ membership: { digest: view }, signer }) {
    return (message) => {
      if (message.type === "heartbeat")
        return message.execution && [{ ...message, execution: otherResult(message.execution) }];
      if (message.type !== "write" && message.type !== "accept") return undefined;
      const { regency, cid, digest } = message;
      if (message.type === "write") {
        const logged = message.logged && otherResult(message.logged);
        return (
          logged && [
            {
              ...message,
              logged,
              signature: signer.sign(writeStatement(view, regency, cid, digest, logged)),
            },
          ]
        );
      }
      const { executedCid, executionHash } = otherResult(message);
      const signature = signer.sign(acceptStatement(view, regency, cid, digest, executedCid, executionHash));
      return [{ ...message, executionHash, signature }];
    };
  },
};

/** Questions to each master with every heartbeat, of which there are ten a second. */
const FLOOD_COUNT = 1_000;

const flood: Lie = {
  about: "floods the others: it asks each a thousand useless questions at a time, again and again",
  make: () => (message) => {
    if (message.type !== "heartbeat") return undefined;
    return [
      message,
      ...Array.from(
        { length: FLOOD_COUNT },
        (_, nonce): Message =>
          nonce % 2 === 0 ? { type: "fence", nonce } : { type: "acceptRequest", cid: nonce },
      ),
    ];
  },
};

/** By name. */
export const UNTRUTHS = {
  silence: {
    about: "takes part in nothing, and says that all is well",
    make: () => (message) => (message.type === "heartbeat" ? undefined : []),
  },
  death: { about: "says nothing at all, and keeps its links", make: () => () => [] },
  "no-votes": withheld("votes for nothing", "write", "accept", "decided"),
  "no-proposals": withheld("proposes nothing when it leads", "propose"),
  "no-answers": withheld("answers no question", "value", "decisions", "fenceReply", "stateReply", "reminder"),
  "late-votes": lateVotes,
  "one-ear": oneEar,
  "hidden-writes": hiddenWrites,
  "false-name": falseName,
  "last-number": lastNumber,
  rebellion,
  "false-state": falseState,
  flood,
  censorship: proposing("proposes nobody's writes but its own when it leads", ({ bundles }, self) => ({
    bundles: bundles.filter(({ origin }) => origin === self),
  })),
  "false-time": proposing("sets the common clock ahead by an hour when it leads", ({ timestampMs }) => ({
    timestampMs: timestampMs + HOUR_MS,
  })),
  "bad-votes": changed("signs its votes wrongly", "write", (message) => ({
    ...message,
    signature: spoilt(message.signature),
  })),
  "bad-accepts": changed("signs what it accepts wrongly", "accept", (message) => ({
    ...message,
    signature: spoilt(message.signature),
  })),
  "spoilt-writes": changed("spoils its clients' writes on their way", "bundle", (message) => ({
    ...message,
    bundle: spoilt(message.bundle),
  })),
  "false-result": falseResult,
  "false-progress": changed("says that it is far ahead", "heartbeat", (message) => ({
    ...message,
    decided: message.decided + 1_000,
  })),
  "false-clock": changed("says that it is an hour later", "heartbeat", (message) => ({
    ...message,
    timeMs: message.timeMs + HOUR_MS,
    machineMs: message.machineMs + HOUR_MS,
  })),
  "stale-reads": changed("says that nothing was written since a read began", "fenceReply", (message) => ({
    ...message,
    accepted: 0,
  })),
  "endless-reads": changed("says that a read has to wait for what nobody wrote", "fenceReply", (message) => ({
    ...message,
    accepted: message.accepted + 1_000_000,
  })),
} satisfies Readonly<Record<string, Lie>>;
