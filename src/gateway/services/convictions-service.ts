/** Who was caught, with the proofs: anybody who may read the data may see them. */
import { toByteString } from "../../base/bytes.ts";
import { encodeEvidence } from "../../consensus/evidence.ts";
import { decodeMessage, encodeFrame } from "../../grpc/protobuf/message-type.ts";
import type { Method } from "../../grpc/server/method.ts";
import type { ConvictionRecord } from "../../replica/convictions.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { type ServiceContext, unary } from "./context.ts";

/** What this master holds against another one, by its number, without a proof. */
export interface Complaint {
  readonly member: number;
  readonly what: string;
}

export function convictionMethods(
  context: ServiceContext,
  recent: () => readonly Complaint[] = () => [],
): readonly Method[] {
  const { path, request, response } = kmmrRpcs.convictions;
  return [
    unary(path, (message, call) => {
      decodeMessage(request, message);
      context.access.toAsk(call);
      // What is here now: who asks wants to know it also where no quorum is left.
      const nameOf = (member: number) => context.backend.nameOf(member);
      const numbers = new Set(context.backend.members().map(({ number }) => number));
      const told = ({ member, what, atMs, by, evidence }: ConvictionRecord) => {
        const proof = toByteString(encodeEvidence(evidence));
        const isMember = numbers.has(member);
        return { member: nameOf(member), what, atMs, by: nameOf(by), evidence: proof, isMember };
      };
      const complaints = recent().map(({ member, what }) => ({ member: nameOf(member), what }));
      call.reply(
        encodeFrame(response, {
          header: context.responseHeader(context.revision),
          convictions: context.backend.convictions.map(told),
          complaints,
          unlinked: context.backend.unlinked.map(nameOf),
          dissents: context.backend.dissents.map(told),
          restraints: context.backend.restraints.map(({ member, from }) => ({
            member: nameOf(member),
            what: from,
          })),
        }),
      );
    }),
  ];
}
