/** What a service implements, and what it is told about a call. */

import type { ClientShare, ConnectionMemory } from "../memory.ts";
import type { GrpcStatus } from "../status.ts";
import type { Lane } from "../turns.ts";
import type { MethodStats } from "./method-stats.ts";

/** A connection of a client, for what its calls hold and when they have their turn. */
export interface CallSeat {
  readonly memory: ConnectionMemory;
  readonly lane: Lane;
}

/** Whose call it is. A call has all of it, so that what is called for it can be given the call itself. */
export interface Origin {
  /** Where the call came in. */
  readonly seat: CallSeat;
  /** Metadata `token`, or what follows `Bearer` in `authorization`. */
  readonly token: string | undefined;
  /** Of its headers, which whoever keeps the call may keep with it. */
  readonly headSizeBytes: number;
  /** For an inner call that has a bound of its own: its request is counted, and not refused for want of room. */
  readonly needsNoRoom?: boolean;
}

/** What every call offers to its service. */
export interface Call extends Origin {
  /** Who calls. */
  readonly client: ClientShare;
  /** Ends the call with an error. */
  fail(status: GrpcStatus): void;
  /** Says that its request takes so much more. False, and the call has failed, when there is no room for that. */
  keep(sizeBytes: number): boolean;
  /** Has its request count until `release`, for work that goes on when the call ends. False as with `keep`. */
  retain(): boolean;
  release(): void;
  /** Runs long work in parts, each in this client's turn: `step` does one and returns whether more is left. */
  inTurns(step: () => boolean): void;
  /** Runs a later part of the handler: what it throws fails the call, and nothing else. */
  attempt(work: () => void): void;
  /** The call is over, whoever ended it: whatever comes is dropped. */
  readonly finished: boolean;
  /** It is over, or that one is for which it was made: a write that has not left yet is dropped. */
  readonly isGivenUp: boolean;
  /** Called once when it is over, for what runs long. Must not throw. */
  whenOver: (() => void) | undefined;
}

/** One unary call: exactly one of `reply` and `fail` is called, at once or later. */
export interface UnaryCall extends Call {
  /** Metadata `kmmr-request`. */
  readonly requestName: string | undefined;
  /** `frame`: the gRPC message with its prefix. */
  reply(frame: Buffer): void;
  /** The same for a message whose bytes lie in many buffers. */
  replyInPieces(pieces: readonly Buffer[]): void;
  /**
   * Whether an answer may begin with so much now. If not, the next step of `inTurns` waits for room. Nothing is to be kept until then:
   * one object of each of some hundred calls costs a connection. Where its client has too many that wait, the call fails.
   *
   * @param isWhole false where it may become larger
   */
  mayBegin(sizeBytes: number, isWhole?: boolean): boolean;
  /** Says how much memory the answer takes so far. */
  hold(sizeBytes: number): void;
  /** It may wait without end, and holds so much meanwhile: that counts for its connection instead of as a request. */
  waitLong(sizeBytes: number): void;
  /** Runs a short later part of the handler as soon as it is this client's turn, if the call is not over by then. */
  inTurn(work: () => void): void;
}

/** The server side of one streaming call. */
export interface StreamCall extends Call {
  /** Sends frames (gRPC messages with their prefixes). */
  write(frames: Buffer): void;
  /** Bytes written that the connection did not take yet. */
  readonly bufferedBytes: number;
  /** This client's connection makes us hold so much that whatever can wait should. */
  readonly crowded: boolean;
  /** Counts memory that the service holds for this call, or (negative) gives back; the end of the call does, too. */
  count(sizeBytes: number): void;
  /** Ends the call, with OK when there is no status. */
  finish(status?: GrpcStatus): void;
  /** Ends it for want of memory, and drops what is not sent where the protocol can. */
  abort(): void;
  /** It has one request, and fails unless `noteRequest` says in time that all of that has come. */
  expectRequest(): void;
  noteRequest(): void;
  /** Stops and restarts the reading of requests (back-pressure on the client). */
  pause(): void;
  resume(): void;
}

/** What a streaming service does about what happens to its call. */
export interface StreamHandler {
  message(message: Buffer): void;
  /** The client sends no more. */
  halfClose(): void;
  /** All that was written went out, after some of it had to wait. */
  drain(): void;
  /** The call is over, whoever ended it. */
  close(): void;
}

export interface UnaryMethod {
  readonly kind: "unary";
  readonly path: string;
  readonly handle: (message: Buffer, call: UnaryCall) => void;
  readonly stats: MethodStats;
}

export interface StreamMethod {
  readonly kind: "stream";
  readonly path: string;
  /** Whether the server answers a single request with a stream (as Health.Watch does). */
  readonly open: (call: StreamCall) => StreamHandler;
  readonly stats: MethodStats;
}

export type Method = UnaryMethod | StreamMethod;
