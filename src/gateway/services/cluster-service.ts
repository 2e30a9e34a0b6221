/**
 * etcdserverpb.Cluster. What changes the members takes the operators' signatures, and a new member's keys, and its messages have
 * room for neither. So what is true already, or what etcd refuses, is answered as by etcd; all else names the command that does it.
 */
import { isDeepStrictEqual } from "node:util";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method, UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { MemberInfo } from "../backend.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { type ServiceContext, unary } from "./context.ts";

const NOT_FOUND: GrpcStatus = { code: GrpcCode.notFound, message: "etcdserver: member not found" };
const NO_LEARNER: GrpcStatus = {
  code: GrpcCode.failedPrecondition,
  message: "etcdserver: can only promote a learner member",
};
const URL_EXISTS: GrpcStatus = {
  code: GrpcCode.failedPrecondition,
  message: "etcdserver: Peer URLs already exists",
};
const BAD_URLS: GrpcStatus = {
  code: GrpcCode.invalidArgument,
  message: "etcdserver: given member URLs are invalid",
};

/** Host and port go into a command that somebody will paste: nothing in them means anything to a shell. */
const PEER_URL = /^https?:\/\/(?:(\w[\w.-]{0,252})|\[([\da-fA-F:.]{2,45})\]):(\d{1,5})$/;
/** Hosts that `kmmr member` takes as the name, too. */
const HOST_AS_NAME = /^[A-Za-z0-9][\w.-]{0,62}$/;

function arePeerUrls(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.every((url) => PEER_URL.test(url));
}

/** Says which command does it. */
function signed(command: string): GrpcStatus {
  const message = `masters change with the signatures of the operators: kmmr member ${command}`;
  return { code: GrpcCode.failedPrecondition, message };
}

/** The answer to who wants a master at these URLs, of which a master has one; `command` gets the words for it. */
function newcomerRefusal(
  urls: readonly string[],
  members: readonly MemberInfo[],
  command: (newcomer: string) => string,
): GrpcStatus {
  const [, name, address, port] = PEER_URL.exec(urls[0] ?? "") ?? [];
  const host = name ?? address;
  if (host === undefined || !arePeerUrls(urls)) return BAD_URLS;
  const taken = new Set(members.flatMap(({ peerUrls }) => peerUrls));
  // Masters speak TLS, whatever is asked for.
  if (urls.some((url) => taken.has(url.replace(/^http:/, "https:")))) return URL_EXISTS;
  const isName = HOST_AS_NAME.test(host) && members.every((member) => member.name !== host);
  return signed(command(`${isName ? "" : "NEW-NAME="}${host} --peer-port ${port}`));
}

export class ClusterService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
    const { memberList, memberAdd, memberRemove, memberUpdate, memberPromote } = rpcs;
    this.methods = [
      unary(memberList.path, (message, call) => {
        const { linearizable } = readRequest(memberList.request, message);
        if (linearizable) context.fenced(call, () => this.#list(call));
        else this.#list(call);
      }),
      unary(memberAdd.path, (message, call) => {
        const { peerURLs = [], isLearner = false } = readRequest(memberAdd.request, message);
        const command = (newcomer: string) => `add ${newcomer}${isLearner ? " --learner" : ""}`;
        // As with etcd, before it is asked who calls.
        if (!arePeerUrls(peerURLs)) call.fail(BAD_URLS);
        else this.#withMembers(call, (members) => call.fail(newcomerRefusal(peerURLs, members, command)));
      }),
      unary(memberRemove.path, (message, call) => {
        const { ID } = readRequest(memberRemove.request, message);
        this.#withMember(call, ID, ({ name }) => call.fail(signed(`remove ${name}`)));
      }),
      unary(memberUpdate.path, (message, call) => {
        const { ID, peerURLs = [] } = readRequest(memberUpdate.request, message);
        this.#withMember(call, ID, ({ name, peerUrls }, members) => {
          if (isDeepStrictEqual(peerURLs, peerUrls)) this.#list(call);
          else call.fail(newcomerRefusal(peerURLs, members, (newcomer) => `replace ${name} ${newcomer}`));
        });
      }),
      unary(memberPromote.path, (message, call) => {
        const { ID } = readRequest(memberPromote.request, message);
        this.#withMember(call, ID, ({ name, isLearner }) =>
          call.fail(isLearner ? signed(`promote ${name}`) : NO_LEARNER),
        );
      }),
    ];
  }

  /** Behind a fence: programs take "not found" for "removed" and "exists" for "added", which an old view must not tell them. */
  #withMembers(call: UnaryCall, answer: (members: readonly MemberInfo[]) => void): void {
    this.#context.access.toAdminister(call);
    this.#context.fenced(call, () => answer(this.#context.backend.members()));
  }

  #withMember(
    call: UnaryCall,
    asked: bigint | undefined,
    answer: (member: MemberInfo, members: readonly MemberInfo[]) => void,
  ): void {
    this.#withMembers(call, (members) => {
      const member = members.find(({ id }) => BigInt.asUintN(64, id) === asked);
      if (member === undefined) call.fail(NOT_FOUND);
      else answer(member, members);
    });
  }

  #list(call: UnaryCall): void {
    this.#context.access.toAsk(call);
    const members = this.#context.backend.members().map((member) => ({
      ID: member.id,
      name: member.name,
      peerURLs: member.peerUrls,
      clientURLs: member.clientUrls,
      isLearner: member.isLearner,
    }));
    // The header has no revision, as in etcd.
    call.reply(encodeFrame(rpcs.memberList.response, { header: this.#context.responseHeader(0), members }));
  }
}
