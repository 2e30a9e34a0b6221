/** Who was caught, with the proofs: anybody who may read the data may see them. */
import { toByteString } from "../../base/bytes.ts";
import { encodeEvidence } from "../../consensus/evidence.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method } from "../../grpc/server/method.ts";
import type { ConvictionRecord } from "../../replica/convictions.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { type ServiceContext, unary } from "./context.ts";

/** An answer has no further evidence behind so much. Liars can pad theirs, and it is kept for ever. */
const EVIDENCE_SIZE_BYTES = 4 * 2 ** 20;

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
      const { evidenceFrom = 0 } = readRequest(request, message);
      context.access.toAsk(call);
      // What is here now: who asks wants to know it also where no quorum is left.
      const nameOf = (member: number) => context.backend.nameOf(member);
      const numbers = new Set(context.backend.members().map(({ number }) => number));
      const told = ({ member, what, atMs, by, evidence }: ConvictionRecord, withProof: boolean) => {
        const proof = withProof ? toByteString(encodeEvidence(evidence)) : "";
        const isMember = numbers.has(member);
        return { member: nameOf(member), what, atMs, by: nameOf(by), evidence: proof, isMember };
      };
      let leftBytes = EVIDENCE_SIZE_BYTES;
      const convictions = context.backend.convictions.map((record, index) => {
        const one = told(record, index >= evidenceFrom && leftBytes > 0);
        leftBytes -= one.evidence.length;
        return one;
      });
      const complaints = recent().map(({ member, what }) => ({ member: nameOf(member), what }));
      call.reply(
        encodeFrame(response, {
          header: context.responseHeader(context.revision),
          convictions,
          complaints,
          unlinked: context.backend.unlinked.map(nameOf),
          dissents: context.backend.dissents.map((record) => told(record, true)),
          restraints: context.backend.restraints.map(({ member, from }) => ({
            member: nameOf(member),
            what: from,
          })),
        }),
      );
    }),
  ];
}
