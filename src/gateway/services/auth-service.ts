/**
 * etcdserverpb.Auth. Users and roles are replicated state, changed as keys are. Passwords never leave the master that was
 * given them: what it orders is their hash.
 */
import { fromByteString } from "../../base/bytes.ts";
import {
  encodeFrame,
  encodeMessage,
  frameOfPieces,
  type MessageOf,
  type MessageType,
  readRequest,
} from "../../grpc/protobuf/message-type.ts";
import type { Method, UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import { ROOT } from "../../store/auth-book.ts";
import { type AuthChange, PermissionType } from "../../store/auth-change.ts";
import { SORTED_SIZE_BYTES, sortedInParts } from "../../store/auth-order.ts";
import { StoreError, type StoreErrorCode } from "../../store/types.ts";
import { listedAs, nameListedAs } from "../auth/listed-names.ts";
import { Passwords } from "../auth/passwords.ts";
import { nameOf } from "../auth/tokens.ts";
import { BACKEND_STATUS, status as refusal, STORE_STATUS, StatusError } from "../errors.ts";
import { authRpcs } from "../messages/auth-api.ts";
import type { Rpc, responseHeader } from "../messages/etcd-api.ts";
import { type ServiceContext, unary } from "./context.ts";

const WRONG_PASSWORD = refusal(
  GrpcCode.invalidArgument,
  "authentication failed, invalid user ID or password",
);
const NOT_ENABLED = refusal(GrpcCode.failedPrecondition, "authentication is not enabled");
const NO_PERMISSION = refusal(GrpcCode.invalidArgument, "permission not given");
const NOT_KNOWN_BY_ALL = refusal(
  GrpcCode.unavailable,
  "not all masters have said that they know users: try again, and run one version of kmmr on all of them",
);
/** etcd has no code for this one. */
const HAS_NO_PASSWORD: GrpcStatus = {
  code: GrpcCode.unknown,
  message: "auth: authentication failed, password was given for no password user",
};
const NO_HASH: Uint8Array = new Uint8Array(0);
const LISTED_AT_ONCE = 512;

type Header = MessageOf<typeof responseHeader.specs>;
type Command = MessageType<{ readonly header: readonly [1, () => typeof responseHeader] }>;

export class AuthService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;
  readonly #passwords: Passwords;

  constructor(context: ServiceContext, bcryptCost?: number) {
    this.#passwords = new Passwords(bcryptCost);
    this.#context = context;
    const { access } = context;
    this.methods = [
      this.#command(authRpcs.authEnable, () => ({ type: "enable" })),
      this.#command(authRpcs.authDisable, () => ({ type: "disable" })),
      this.#read(authRpcs.authStatus, (_, header, call) => {
        const { isEnabled: enabled, revision } = this.#auth;
        // Open to everybody, but not with a token that is not good.
        if (enabled) access.callerOf(call);
        return { header, enabled, authRevision: revision };
      }),
      unary(authRpcs.authenticate.path, (message, call) => {
        const { name = "", password = "" } = readRequest(authRpcs.authenticate.request, message);
        context.fenced(call, () => this.#authenticate(call, nameOf(name), password));
      }),
      unary(authRpcs.userAdd.path, (message, call) => {
        const { name = "", password = "", options } = readRequest(authRpcs.userAdd.request, message);
        const hasPassword = options?.no_password !== true;
        this.#withHash(call, hasPassword ? password : undefined, (passwordHash = NO_HASH) => {
          const change: AuthChange = { type: "addUser", name: nameOf(name), hasPassword, passwordHash };
          this.#submit(call, message.length, change, authRpcs.userAdd.response);
        });
      }),
      unary(authRpcs.userChangePassword.path, (message, call) => {
        const { request, response } = authRpcs.userChangePassword;
        const { name = "", password = "", hashedPassword = "" } = readRequest(request, message);
        // Who sends no password may send a hash, as to etcd.
        const given = Uint8Array.from(Buffer.from(hashedPassword, "base64"));
        this.#withHash(call, password === "" ? undefined : password, (passwordHash = given) => {
          // As etcd. The user would else be left with a password that nobody knows.
          const isGarbled =
            password === "" &&
            Buffer.from(given).toString("base64") !== hashedPassword.replaceAll(/[\r\n]/g, "");
          if (isGarbled && this.#auth.user(nameListedAs(name))?.hasPassword)
            throw new StatusError(HAS_NO_PASSWORD);
          const change: AuthChange = { type: "changePassword", name: nameListedAs(name), passwordHash };
          this.#submit(call, message.length, change, response);
        });
      }),
      this.#read(authRpcs.userGet, ({ name = "" }, header, call) => {
        const asked = nameListedAs(name);
        // Everybody may see their own roles.
        if (!this.#auth.isEnabled || access.callerOf(call).name !== asked) access.toAdminister(call);
        const { roles } = found(this.#auth.user(asked), "userNotFound");
        return { header, roles: roles.map(listedAs) };
      }),
      this.#list(authRpcs.userList, "users", (users, head) => ({ ...head, users })),
      this.#command(authRpcs.userDelete, ({ name = "" }) => ({
        type: "deleteUser",
        name: nameListedAs(name),
      })),
      this.#command(authRpcs.userGrantRole, ({ user = "", role = "" }) => {
        return { type: "grantRole", name: nameListedAs(user), role: nameListedAs(role) };
      }),
      this.#command(authRpcs.userRevokeRole, ({ name = "", role = "" }) => {
        return { type: "revokeRole", name: nameListedAs(name), role: nameListedAs(role) };
      }),
      this.#command(authRpcs.roleAdd, ({ name = "" }) => ({ type: "addRole", name: nameOf(name) })),
      this.#read(authRpcs.roleGet, ({ role = "" }, header, call) => {
        const asked = nameListedAs(role);
        const caller = this.#auth.isEnabled ? this.#auth.user(access.callerOf(call).name) : undefined;
        if (caller?.roles.includes(asked) !== true) access.toAdminister(call);
        const { permissions } = found(this.#auth.role(asked), "roleNotFound");
        const all = { type: PermissionType.readWrite, key: "", rangeEnd: "\0" };
        const perm = (asked === ROOT ? [all] : permissions).map(({ type, key, rangeEnd }) => {
          return { permType: type, key, range_end: rangeEnd };
        });
        return { header, perm };
      }),
      this.#list(authRpcs.roleList, "roles", (roles, head) => ({ ...head, roles })),
      this.#command(authRpcs.roleDelete, ({ role = "" }) => ({
        type: "deleteRole",
        name: nameListedAs(role),
      })),
      this.#command(authRpcs.roleGrantPermission, ({ name = "", perm }, call) => {
        // Who may not do it hears that first.
        if (perm === undefined) access.toAdminister(call);
        if (perm === undefined) throw new StatusError(NO_PERMISSION);
        const { permType = PermissionType.read, key = "", range_end: rangeEnd = "" } = perm;
        const type = Object.values(PermissionType).find((known) => known === permType);
        if (type === undefined) throw new StatusError(STORE_STATUS.invalidAuthManagement);
        return { type: "grantPermission", name: nameListedAs(name), permission: { type, key, rangeEnd } };
      }),
      this.#command(authRpcs.roleRevokePermission, ({ role = "", key = "", range_end: rangeEnd = "" }) => {
        return { type: "revokePermission", name: nameListedAs(role), key, rangeEnd };
      }),
    ];
  }

  get #auth() {
    return this.#context.backend.store.auth;
  }

  /** A method that orders a change. */
  #command<Specs>(
    { path, request, response }: Rpc<MessageType<Specs>, Command>,
    changeOf: (message: MessageOf<Specs>, call: UnaryCall) => AuthChange,
  ): Method {
    return unary(path, (message, call) => {
      this.#submit(call, message.length, changeOf(readRequest(request, message), call), response);
    });
  }

  /** A method that only reads. */
  #read<Request, Response>(
    { path, request, response }: Rpc<MessageType<Request>, MessageType<Response>>,
    answer: (message: MessageOf<Request>, header: Header, call: UnaryCall) => MessageOf<Response>,
  ): Method {
    return unary(path, (message, call) => {
      const decoded = readRequest(request, message);
      this.#context.fenced(call, () => {
        const header = this.#context.responseHeader(this.#context.revision);
        call.reply(encodeFrame(response, answer(decoded, header, call)));
      });
    });
  }

  /** A method that lists names. */
  #list<Request, Response>(
    { path, request, response }: Rpc<MessageType<Request>, MessageType<Response>>,
    kind: "users" | "roles",
    pieceOf: (names: string[], head?: { header: Header }) => MessageOf<Response>,
  ): Method {
    const context = this.#context;
    function* reply(call: UnaryCall): Generator<void, void, void> {
      context.access.toAdminister(call);
      // Before it is taken: thousands of calls may be at this point together.
      holdOrRefuse(call, SORTED_SIZE_BYTES * context.backend.store.auth.all[kind].size);
      yield;
      // That may have been a long wait.
      context.access.toAdminister(call);
      const pieces = [
        encodeMessage(response, pieceOf([], { header: context.responseHeader(context.revision) })),
      ];
      const entries = yield* sortedInParts([...context.backend.store.auth.all[kind].values()]);
      let sizeBytes = SORTED_SIZE_BYTES * entries.length;
      for (let at = 0; at < entries.length; at += LISTED_AT_ONCE) {
        const names = entries.slice(at, at + LISTED_AT_ONCE).map(({ name }) => listedAs(name));
        const piece = encodeMessage(response, pieceOf(names));
        pieces.push(piece);
        sizeBytes += piece.length;
        holdOrRefuse(call, sizeBytes);
        yield;
      }
      call.replyInPieces(frameOfPieces(pieces));
    }
    return unary(path, (message, call) => {
      readRequest(request, message);
      context.readInParts(call, false, () => reply(call));
    });
  }

  #submit(call: UnaryCall, sizeBytes: number, change: AuthChange, response: Command): void {
    if (!this.#context.backend.store.hasAuth) throw new StatusError(NOT_KNOWN_BY_ALL);
    this.#context.submit(call, sizeBytes, { type: "auth", change }, ({ type, ...result }) => {
      if (type !== "auth" || !("revision" in result)) throw new TypeError(`a change of users gave ${type}`);
      call.reply(encodeFrame(response, { header: this.#context.responseHeader(result.revision) }));
    });
  }

  /** Goes on with the hash of the password, if there is one, and the caller may give passwords at all. */
  #withHash(call: UnaryCall, password: string | undefined, goOn: (hash?: Uint8Array) => void): void {
    this.#context.fenced(call, () => {
      this.#context.access.toAdminister(call);
      if (password === undefined) goOn();
      else this.#await(call, this.#passwords.hash(call, password), (hash) => goOn(fromByteString(hash)));
    });
  }

  #authenticate(call: UnaryCall, name: string, password: string): void {
    const auth = this.#auth;
    if (!auth.isEnabled) throw new StatusError(NOT_ENABLED);
    const user = auth.user(name);
    if (user === undefined) throw new StatusError(WRONG_PASSWORD);
    if (!user.hasPassword) throw new StatusError(HAS_NO_PASSWORD);
    const hash = Buffer.from(user.passwordHash).toString("latin1");
    const { revision: authRevision } = auth;
    this.#await(call, this.#passwords.matches(call, name, password, hash), (isRight) => {
      if (!isRight) throw new StatusError(WRONG_PASSWORD);
      const { response } = authRpcs.authenticate;
      const token = this.#context.access.tokens.issue({ name, authRevision });
      call.reply(
        encodeFrame(response, { header: this.#context.responseHeader(this.#context.revision), token }),
      );
    });
  }

  #await<T>(call: UnaryCall, result: Promise<T>, goOn: (result: T) => void): void {
    // A password keeps its place even when the call is over.
    const isRetained = call.retain();
    result
      .then(
        // Thousands may wait for one check.
        (value) => call.inTurn(() => goOn(value)),
        (error: unknown) =>
          call.inTurn(() => {
            throw error;
          }),
      )
      .finally(() => isRetained && call.release());
  }
}

function found<T>(entry: T | undefined, refusal: StoreErrorCode): T {
  if (entry === undefined) throw new StoreError(refusal);
  return entry;
}

/** To hold more than its client may would cost that the connection. */
function holdOrRefuse(call: UnaryCall, sizeBytes: number): void {
  if (!call.seat.memory.canTake(sizeBytes)) throw new StatusError(BACKEND_STATUS.tooManyRequests);
  call.hold(sizeBytes);
}
