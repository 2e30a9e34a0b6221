/** What every service of the door shares. */

import type { MessageOf } from "../../grpc/protobuf/message-type.ts";
import { varintSize } from "../../grpc/protobuf/proto-writer.ts";
import type { Call, Method, StreamMethod, UnaryCall, UnaryMethod } from "../../grpc/server/method.ts";
import { MethodStats } from "../../grpc/server/method-stats.ts";
import type { RequestName } from "../../replica/broadcast-request.ts";
import { NOBODY } from "../../store/auth-book.ts";
import {
  type BackendErrorCode,
  type Operation,
  type OperationResult,
  StoreErrorCode,
} from "../../store/types.ts";
import { Access } from "../auth/access.ts";
import { SimpleTokens, type TokenKind } from "../auth/tokens.ts";
import type { Backend } from "../backend.ts";
import { BACKEND_STATUS, REQUEST_TOO_LARGE, STORE_STATUS } from "../errors.ts";
import type { GatewayLimits } from "../limits.ts";
import type { responseHeader } from "../messages/etcd-api.ts";
import { HeaderEncoder } from "../messages/header.ts";
import { nameOf } from "../request-name.ts";
import { ServingWaits } from "./serving-waits.ts";
import { UnreadAnswers } from "./unread-answers.ts";

/** The versions that the door reports: etcd's whose API it speaks. */
export const SERVER_VERSION = "3.7.5";
export const CLUSTER_VERSION = "3.7.0";
export const STORAGE_VERSION = "3.7.0";

/** What etcd adds to a request when it marshals it for agreement: a header with an id, tag and length. */
const PROPOSAL_OVERHEAD_BYTES = 15;

/** Execution asks who wants these, and not since when: a master that is behind would take a token that has ended. */
const BY_NAME_ALONE: ReadonlySet<Operation["type"]> = new Set(["auth", "compact", "leaseRevoke"]);

/** Whether users were changed, or switched on, while it was on its way. */
function isOutdated(result: OperationResult | BackendErrorCode): boolean {
  if (typeof result === "string" || result.type !== "error") return false;
  return result.error === StoreErrorCode.authOldRevision || result.error === StoreErrorCode.userEmpty;
}

/** Of users and roles, when it was found out who asks. */
function authRevisionOf(asked: Operation): number {
  return asked.type === "asUser" ? asked.caller.authRevision : 0;
}

type Reply = (result: OperationResult) => void;
type Ended = (result: OperationResult | BackendErrorCode) => void;

export class ServiceContext {
  readonly backend: Backend;
  readonly limits: GatewayLimits;
  readonly header: HeaderEncoder;
  /** Who calls, and what they may do. */
  readonly access: Access;
  readonly unread = new UnreadAnswers();
  /** The state that a master finds at its start can lack what it has acknowledged itself, and the users that guard it: so nothing is read of it. */
  isStarting = false;
  readonly #startWaits = new ServingWaits(() => this.isStarting);
  readonly #servingWaits: ServingWaits;
  /** Also while no leader is known, as in the first moments after a start. */
  readonly #quorumWaits: ServingWaits;

  constructor(backend: Backend, limits: GatewayLimits, tokens?: TokenKind) {
    this.backend = backend;
    this.limits = limits;
    this.#servingWaits = new ServingWaits(() => backend.isCatchingUp() || backend.isWaking());
    this.#quorumWaits = new ServingWaits(() => backend.unavailable() !== undefined);
    this.header = new HeaderEncoder(backend.clusterId, backend.memberId);
    this.access = new Access(backend, tokens ?? new SimpleTokens(backend, limits.tokenLifeMs));
  }

  /** etcd's raft_term. */
  get term(): number {
    return this.backend.regency();
  }

  get revision(): number {
    return this.backend.store.revision;
  }

  /** etcd's ResponseHeader, for what is encoded by tables; revision 0 leaves that out. */
  responseHeader(revision: number): MessageOf<typeof responseHeader.specs> {
    const { clusterId, memberId } = this.backend;
    return { cluster_id: clusterId, member_id: memberId, revision, raft_term: this.term };
  }

  /** Fails the call and returns true when this process may not answer now. */
  refused(call: Call, serializable = false): boolean {
    const reason = this.backend.unavailable(serializable);
    if (reason === undefined) return false;
    call.fail(BACKEND_STATUS[reason]);
    return true;
  }

  /**
   * Has `ask` hand a request to the backend, and counts it until `answered` is called or `ask` throws. Fails the call instead when
   * its client has too many.
   */
  counted(call: Call, ask: (answered: () => void) => void): void {
    const { client } = call;
    if (client.pendingRequests >= this.limits.pendingRequestsPerClientMax) {
      call.fail(BACKEND_STATUS.tooManyRequests);
      return;
    }
    if (!call.retain()) return;
    client.pendingRequests++;
    let isCounted = true;
    const answered = (): void => {
      // A backend that has thrown may answer all the same.
      if (!isCounted) return;
      isCounted = false;
      client.pendingRequests--;
      call.release();
    };
    try {
      ask(answered);
    } catch (error) {
      answered();
      throw error;
    }
  }

  /** Orders a write of so many bytes on the wire; `reply` gets a result that is no error. Throws StatusError. */
  submit(call: UnaryCall, sizeBytes: number, operation: Operation, reply: Reply): void {
    const submit = (): void => this.#submit(call, sizeBytes, operation, reply);
    if (call.token !== undefined && BY_NAME_ALONE.has(operation.type)) this.fenced(call, submit);
    else if (this.#servingWaits.isNeeded()) this.#wait(call, submit);
    else submit();
  }

  #wait(call: Call, goOn: () => void, waits = this.#servingWaits): void {
    this.counted(call, (answered) =>
      waits.add(() => {
        answered();
        call.inTurns(() => {
          goOn();
          return false;
        });
      }),
    );
  }

  #submit(call: UnaryCall, sizeBytes: number, operation: Operation, reply: Reply): void {
    const asked = this.access.asked(call, operation);
    // A lying master has no door, and can make longer keys: nothing else can name one of those, or tell several apart.
    const deletesOneKey = operation.type === "deleteRange" && operation.deleteRange.rangeEnd === "";
    const proposalSizeBytes = PROPOSAL_OVERHEAD_BYTES + varintSize(sizeBytes) + sizeBytes;
    if (proposalSizeBytes > this.limits.requestSizeBytesMax && !deletesOneKey) {
      call.fail(REQUEST_TOO_LARGE);
      return;
    }
    const name = nameOf(call, operation) ?? this.backend.nameRequest();
    if (this.refused(call)) return;
    if (this.backend.isWaking() || call.isGivenUp) {
      // While it waited, this process has stood still or its client has gone.
      call.fail(BACKEND_STATUS.timeout);
      return;
    }
    this.counted(call, (answered) =>
      this.order(call, operation, asked, name, (result) => {
        answered();
        if (call.finished) return;
        if (typeof result === "string") call.fail(BACKEND_STATUS[result]);
        else if (result.type === "error") call.fail(STORE_STATUS[result.error]);
        else call.attempt(() => reply(result));
      }),
    );
  }

  /**
   * Hands an operation to the backend; `ended` gets what became of it, once.
   *
   * @param asked the operation, with who asks for it
   * @param name of a request that its client, or this process, sends to masters
   */
  order(
    call: Call,
    operation: Operation,
    asked: Operation,
    name: RequestName | undefined,
    ended: Ended,
  ): void {
    if (asked.type !== "asUser" || asked.caller !== NOBODY) {
      this.#order(call, operation, asked, name, ended);
      return;
    }
    // A stranger could else fill all logs with what is refused. Behind a fence, for users may have been switched off.
    this.backend.fence((error) => {
      if (error !== undefined || call.finished) ended(error ?? "timeout");
      else if (this.backend.store.auth.isEnabled) ended({ type: "error", error: StoreErrorCode.userEmpty });
      else this.#order(call, operation, asked, name, ended);
    });
  }

  #order(
    call: Call,
    operation: Operation,
    asked: Operation,
    name: RequestName | undefined,
    ended: Ended,
  ): void {
    const { client } = call;
    const done = (result: OperationResult | BackendErrorCode): void => {
      let isAgain = false;
      if (isOutdated(result) && !call.finished) {
        // Users were changed meanwhile, perhaps through another master: who this is has to be looked up anew.
        call.attempt(() => {
          const again = this.access.asked(call, operation);
          if (authRevisionOf(again) <= authRevisionOf(asked)) return;
          this.order(call, operation, again, name, ended);
          isAgain = true;
        });
      }
      if (!isAgain) ended(result);
    };
    this.backend.submit(
      name === undefined ? asked : { type: "broadcast", name, operation: asked },
      done,
      client,
      call,
    );
  }

  /** Runs `read` once all that was acknowledged before is executed here; what it throws fails the call. */
  fenced(call: UnaryCall, read: () => void): void {
    this.read(call, false, read);
  }

  /** Runs a short read: of what is here now if it is `serializable`, else as `fenced` does. */
  read(call: UnaryCall, serializable: boolean, read: () => void): void {
    this.whenReadable(call, serializable, () =>
      call.inTurn(() => {
        if (!this.refused(call, serializable)) read();
      }),
    );
  }

  /** The same for a read of any length. It is left where it is when the call ends, or may not be answered now. */
  readInParts(call: UnaryCall, serializable: boolean, read: () => Generator<void, void, void>): void {
    this.whenReadable(call, serializable, () => {
      const parts = read();
      call.inTurns(() => !this.refused(call, serializable) && parts.next().done !== true);
    });
  }

  /** Calls back when a read may begin; what it throws fails the call. */
  whenReadable(call: Call, serializable: boolean, ready: () => void): void {
    if (this.isStarting) this.whenStarted(call, () => this.whenReadable(call, serializable, ready));
    else if (serializable || !this.#servingWaits.isNeeded()) this.#whenReadable(call, serializable, ready);
    else this.#wait(call, () => this.#whenReadable(call, false, ready));
  }

  /** Calls back once the start is over; fails the call where that takes long. */
  whenStarted(call: Call, goOn: () => void): void {
    const afterWait = () => (this.isStarting ? call.fail(BACKEND_STATUS.stopped) : goOn());
    if (this.isStarting) this.#wait(call, afterWait, this.#startWaits);
    else goOn();
  }

  /** Calls back when all that was acknowledged is here. Where that cannot be told it never does. Fails the call only as `counted` does. */
  whenKnownCurrent(call: Call, ready: () => void): void {
    const fence = (): void => {
      if (!this.#quorumWaits.isNeeded()) this.#fence(call, (error) => error === undefined && ready());
    };
    if (this.#quorumWaits.isNeeded()) this.#wait(call, fence, this.#quorumWaits);
    else fence();
  }

  #whenReadable(call: Call, serializable: boolean, ready: () => void): void {
    if (this.refused(call, serializable)) return;
    if (serializable) {
      ready();
      return;
    }
    this.#fence(call, (error) =>
      error === undefined ? call.attempt(ready) : call.fail(BACKEND_STATUS[error]),
    );
  }

  #fence(call: Call, done: (error: BackendErrorCode | undefined) => void): void {
    this.counted(call, (answered) =>
      this.backend.fence((error) => {
        answered();
        if (!call.finished) done(error);
      }),
    );
  }
}

/** Declares a unary method. */
export function unary(path: string, handle: UnaryMethod["handle"]): Method {
  return { kind: "unary", path, handle, stats: new MethodStats(path, "unary") };
}

/** The same method for calls whose connections are not held while the master starts. A stream waits in `whenReadable`, or is refused. */
export function afterStart(context: ServiceContext, method: Method): Method {
  if (method.kind === "stream") return method;
  return {
    ...method,
    handle: (message, call) => context.whenStarted(call, () => method.handle(message, call)),
  };
}

/** Declares a streaming method. */
export function streaming(path: string, open: StreamMethod["open"]): Method {
  return { kind: "stream", path, open, stats: new MethodStats(path, "stream") };
}
