/** etcdserverpb.Cluster: MemberList. What changes the members takes the operators' signatures, for which its messages have no room. */
import { decodeMessage, encodeFrame } from "../../grpc/protobuf/message-type.ts";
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

/** Says which command does it. */
function signed(command: string): GrpcStatus {
  const message = `masters change with the signatures of the operators: kmmr member ${command}`;
  return { code: GrpcCode.failedPrecondition, message };
}

export class ClusterService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.methods = [
      unary(rpcs.memberList.path, (message, call) => this.#memberList(message, call)),
      unary(rpcs.memberAdd.path, (message, call) => {
        const { isLearner = false } = decodeMessage(rpcs.memberAdd.request, message);
        context.access.toAdminister(call);
        call.fail(signed(`add NAME=HOST${isLearner ? " --learner" : ""}`));
      }),
      this.#refused(rpcs.memberRemove, ({ name }) => signed(`remove ${name}`)),
      this.#refused(rpcs.memberUpdate, ({ name }) => signed(`replace ${name} NAME=HOST`)),
      this.#refused(rpcs.memberPromote, ({ name, isLearner }) =>
        isLearner ? signed(`promote ${name}`) : NO_LEARNER,
      ),
    ];
  }

  #refused(
    { path, request }: typeof rpcs.memberRemove,
    refusalOf: (member: MemberInfo) => GrpcStatus,
  ): Method {
    return unary(path, (message, call) => {
      const { ID = 0n } = decodeMessage(request, message);
      this.#context.access.toAdminister(call);
      const member = this.#context.backend.members().find(({ id }) => BigInt.asUintN(64, id) === ID);
      call.fail(member === undefined ? NOT_FOUND : refusalOf(member));
    });
  }

  #memberList(message: Buffer, call: UnaryCall): void {
    const { linearizable } = decodeMessage(rpcs.memberList.request, message);
    const reply = (): void => {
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
    };
    if (linearizable) this.#context.fenced(call, reply);
    else reply();
  }
}
