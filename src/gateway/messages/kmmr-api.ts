/** What the client port knows beside etcd's API: settings, members, parties, who was caught, who changed a key. */
import { messageType } from "../../grpc/protobuf/message-type.ts";
import { type Rpc, responseHeader } from "./etcd-api.ts";

const setting = messageType("Setting", { name: [1, "string"], value: [2, "int64"] });

const signedChange = messageType("SignedChange", { change: [1, "bytes"], signature: [2, "bytes"] });

const witness = messageType("Witness", {
  /** Place in the view before. */
  member: [1, "int64"],
  signature: [2, "bytes"],
});

const witnessedChange = messageType("WitnessedChange", {
  change: [1, "bytes"],
  signature: [2, "bytes"],
  /** Members of the view before that say that it came (replica/witnesses.ts). */
  witnesses: [3, () => witness, "repeated"],
  /** So many prove it. */
  neededWitnesses: [4, "int64"],
});

const settingsResponse = messageType("SettingsResponse", {
  header: [1, () => responseHeader],
  /** How often they were changed. */
  version: [2, "int64"],
  /** Number of the rules by which all masters execute. */
  rules: [3, "int64"],
  settings: [4, () => setting, "repeated"],
  /** Keys of the operators, and how many of them have to sign a change. */
  operators: [5, "bytes", "repeated"],
  neededOperators: [6, "int64"],
  /** Masters for whose word newer rules wait. */
  holdingBack: [7, "string", "repeated"],
  /** What the heap of the master that answers may take. */
  heapLimitBytes: [8, "int64"],
});

const complaint = messageType("Complaint", { member: [1, "string"], what: [2, "string"] });

const conviction = messageType("Conviction", {
  member: [1, "string"],
  /** What it did, as the end of a sentence that begins with its name. */
  what: [2, "string"],
  /** Agreed time, in milliseconds since 1970. */
  atMs: [3, "int64"],
  /** The master that found it. */
  by: [4, "string"],
  /** Bytes that anybody who has the genesis can check (consensus/evidence.ts). */
  evidence: [5, "bytes"],
  /** False once it was replaced, perhaps by one of the same name. */
  isMember: [6, "bool"],
});

/** A value; -1 bytes for none. */
const valueMark = messageType("ValueMark", {
  sizeBytes: [1, "int64"],
  hash: [2, "bytes"],
  /** For those who ask `withValues`: a part of it (store/differences.ts), and where that begins. */
  excerpt: [3, "bytes"],
  offsetBytes: [4, "int64"],
});

const difference = messageType("Difference", {
  key: [1, "bytes"],
  revision: [2, "int64"],
  /** What lay at this master, and what all others have. */
  found: [3, () => valueMark],
  right: [4, () => valueMark],
});

const finding = messageType("Finding", {
  /** Milliseconds since 1970; mended at 0 is not yet. */
  foundAtMs: [1, "int64"],
  mendedAtMs: [2, "int64"],
  what: [3, "string"],
  differences: [4, () => difference, "repeated"],
});

const party = messageType("Party", {
  name: [1, "string"],
  /** How many masters it has, each with a vote. */
  masters: [2, "int64"],
  /** What its keys, leases and changes take, and how much of the quota it may use while rules are in force. */
  usedBytes: [3, "int64"],
  shareBytes: [4, "int64"],
  /** How many of its operations the master that answers has denied since it started. */
  denied: [5, "int64"],
  /** Whether its vote on the rules counts no more, and has to be cast again. */
  isVoteVoid: [6, "bool"],
});

const change = messageType("Change", {
  revision: [1, "int64"],
  /** Agreed time, in milliseconds since 1970. */
  atMs: [2, "int64"],
  isDeletion: [3, "bool"],
  /** The master through which it came, and whose that is; nothing where a lease ended or all agreed. */
  master: [4, "string"],
  party: [5, "string"],
  /** Of the value. */
  sizeBytes: [6, "int64"],
});

/** What one answer has of a signed state at most. To read, hash and send so much takes some milliseconds. */
export const SIGNED_PARTS_SIZE_BYTES: number = 1 << 20;

export const kmmrRpcs = {
  parties: {
    path: "/kmmr.Cluster/Parties",
    request: messageType("PartiesRequest", {}),
    response: messageType("PartiesResponse", {
      header: [1, () => responseHeader],
      /** That of the master that answers. */
      own: [2, "string"],
      /** Votes that put something in force. */
      quorum: [3, "int64"],
      parties: [4, () => party, "repeated"],
    }),
  },
  attest: {
    path: "/kmmr.Cluster/Attest",
    request: messageType("AttestRequest", { key: [1, "bytes"], challenge: [2, "bytes"] }),
    response: messageType("AttestResponse", {
      header: [1, () => responseHeader],
      /** As gateway/attestation.ts encodes it, and this master's signature over it. */
      statement: [2, "bytes"],
      signature: [3, "bytes"],
    }),
  },
  history: {
    path: "/kmmr.Cluster/History",
    request: messageType("HistoryRequest", { key: [1, "bytes"], limit: [2, "int64"] }),
    response: messageType("HistoryResponse", {
      header: [1, () => responseHeader],
      /** The newest first, as far as compaction has left them. */
      changes: [2, () => change, "repeated"],
      /** Whether there are older ones. */
      more: [3, "bool"],
    }),
  },
  checkState: {
    path: "/kmmr.Cluster/CheckState",
    /** Without `start` it only says how things are. That and `withValues` are for operators. */
    request: messageType("CheckStateRequest", { start: [1, "bool"], withValues: [2, "bool"] }),
    response: messageType("CheckStateResponse", {
      header: [1, () => responseHeader],
      /** Whether a check that somebody asked for is not done. */
      isAsked: [2, "bool"],
      checkedBytes: [3, "int64"],
      totalBytes: [4, "int64"],
      /** When everything was looked at and right, in milliseconds since 1970; 0 for never since the start. */
      checkedAtMs: [5, "int64"],
      findings: [6, () => finding, "repeated"],
    }),
  },
  signState: {
    path: "/kmmr.Cluster/SignState",
    /** Has the masters sign a state that has all that was acknowledged before. */
    request: messageType("SignStateRequest", {
      /** Only where much of the state may have to be hashed anew; else the instance is 0. */
      onlyIfStale: [1, "bool"],
    }),
    response: messageType("SignStateResponse", {
      header: [1, () => responseHeader],
      /** Of this instance or a later one. The answer may take ten seconds. */
      instance: [2, "int64"],
    }),
  },
  signedState: {
    path: "/kmmr.Cluster/SignedState",
    /** Parts of the last state that was signed, asked for as masters do (replica/state-requests.ts); without any what proves it. */
    request: messageType("SignedStateRequest", { instance: [1, "int64"], parts: [2, "bytes", "repeated"] }),
    response: messageType("SignedStateResponse", {
      /** Of the state that is handed out now; 0 for none. */
      instance: [1, "int64"],
      /** In their order, as many as fit. Nothing where that is another state than was asked for. */
      contents: [2, "bytes", "repeated"],
    }),
  },
  software: {
    path: "/kmmr.Cluster/Software",
    request: messageType("SoftwareRequest", {}),
    response: messageType("SoftwareResponse", {
      header: [1, () => responseHeader],
      version: [2, "string"],
    }),
  },
  convictions: {
    path: "/kmmr.Cluster/Convictions",
    request: messageType("ConvictionsRequest", {
      /** All convictions are listed; those from this one on have their evidence, as far as one answer holds it. */
      evidenceFrom: [1, "uint32"],
    }),
    response: messageType("ConvictionsResponse", {
      header: [1, () => responseHeader],
      convictions: [2, () => conviction, "repeated"],
      /** Of the last minute, and the word of this master alone. */
      complaints: [3, () => complaint, "repeated"],
      /** Results that were signed against those of a quorum: nobody is shut out for them. */
      dissents: [4, () => conviction, "repeated"],
      /** What this master keeps others from at present: `leading` or `fast_path`. */
      restraints: [5, () => complaint, "repeated"],
      /** Names of the masters to which this one has no link. */
      unlinked: [6, "string", "repeated"],
    }),
  },
  settings: {
    path: "/kmmr.Cluster/Settings",
    request: messageType("SettingsRequest", {}),
    response: settingsResponse,
  },
  changeSettings: {
    path: "/kmmr.Cluster/ChangeSettings",
    /** `change` as replica/settings.ts encodes it, with the signatures of the operators. */
    request: signedChange,
    response: settingsResponse,
  },
  changeMembers: {
    path: "/kmmr.Cluster/ChangeMembers",
    /** `change` as replica/view-change.ts encodes it, with the signatures of the operators. */
    request: signedChange,
    response: messageType("ChangeMembersResponse", { header: [1, () => responseHeader] }),
  },
  execution: {
    path: "/kmmr.Cluster/Execution",
    request: messageType("ExecutionRequest", {}),
    response: messageType("ExecutionResponse", {
      header: [1, () => responseHeader],
      /** The master that answers. */
      name: [2, "string"],
      /** The last instance that it executed; 0 for none. */
      instance: [3, "int64"],
      hash: [4, "bytes"],
      /** Masters that say the same of it, and those that say another thing. */
      same: [5, "string", "repeated"],
      other: [6, "string", "repeated"],
    }),
  },
  chooseExecution: {
    path: "/kmmr.Cluster/ChooseExecution",
    /** `change` as replica/execution-choice.ts encodes it, with the signatures of the operators. */
    request: signedChange,
    response: messageType("ChooseExecutionResponse", { header: [1, () => responseHeader] }),
  },
  views: {
    path: "/kmmr.Cluster/Views",
    /**
     * The views behind this one, from 1 for the first; an answer has some of them, and none where there are no more. Where
     * `serializable` is set also from a master that serves nobody.
     */
    request: messageType("ViewsRequest", { behind: [1, "int64"], serializable: [2, "bool"] }),
    response: messageType("ViewsResponse", {
      header: [1, () => responseHeader],
      changes: [2, () => witnessedChange, "repeated"],
      /** Those by which the next change is judged, for who has no login. Versions before rules 19 leave it out. */
      rules: [3, "int64"],
    }),
  },
} satisfies { readonly [name: string]: Rpc };
