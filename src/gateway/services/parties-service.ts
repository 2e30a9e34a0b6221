/** Whose the masters are, which of them changed a key, and what they sign about one. */

import { toByteString } from "../../base/bytes.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method } from "../../grpc/server/method.ts";
import { RULES_KEY } from "../../store/permits.ts";
import { attestationOf, CHALLENGE_SIZE_MAX_BYTES, encodeAttestation } from "../attestation.ts";
import { REQUEST_TOO_LARGE, STORE_STATUS } from "../errors.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { type ServiceContext, unary } from "./context.ts";

/** Changes in one answer, and bytes of their records: all are read from the disk in one go. */
const CHANGES_MAX = 200;
const READ_SIZE_MAX_BYTES = 2 << 20;

export function partyMethods(context: ServiceContext): readonly Method[] {
  const { backend } = context;
  const { permits } = backend.store;
  return [
    unary(kmmrRpcs.parties.path, (message, call) => {
      readRequest(kmmrRpcs.parties.request, message);
      context.access.toAsk(call);
      context.fenced(call, () => {
        const { masters, voters, quorum } = permits.parties;
        const parties = [...new Set(voters)].map((name) => {
          const { usedBytes, part } = permits.shareOf(name);
          const shareBytes = Math.floor(part * backend.store.quotaBytes);
          const votes = voters.filter((voter) => voter === name).length;
          const isVoteVoid = permits.isVoid(RULES_KEY, name);
          return { name, masters: votes, usedBytes, shareBytes, denied: permits.deniedOf(name), isVoteVoid };
        });
        const own = masters.get(backend.memberId)?.party ?? "";
        const header = context.responseHeader(context.revision);
        call.reply(encodeFrame(kmmrRpcs.parties.response, { header, own, quorum, parties }));
      });
    }),
    unary(kmmrRpcs.attest.path, (message, call) => {
      const { key = "", challenge = "" } = readRequest(kmmrRpcs.attest.request, message);
      if (key === "" || challenge.length > CHALLENGE_SIZE_MAX_BYTES) {
        call.fail(key === "" ? STORE_STATUS.emptyKey : REQUEST_TOO_LARGE);
        return;
      }
      context.fenced(call, () => {
        context.access.toRead(call, { key, rangeEnd: "" });
        const { clusterId, store, signatures } = backend;
        const statement = encodeAttestation(attestationOf(store, { clusterId, challenge, key }));
        const signature = toByteString(signatures.sign(statement));
        const header = context.responseHeader(context.revision);
        call.reply(
          encodeFrame(kmmrRpcs.attest.response, { header, statement: toByteString(statement), signature }),
        );
      });
    }),
    unary(kmmrRpcs.history.path, (message, call) => {
      const { key = "", limit = 0 } = readRequest(kmmrRpcs.history.request, message);
      const max = limit > 0 ? Math.min(limit, CHANGES_MAX) : CHANGES_MAX;
      context.fenced(call, () => {
        context.access.toRead(call, { key, rangeEnd: "" });
        const changes = [];
        let readBytes = 0;
        let more = false;
        for (const record of backend.store.versions(key)) {
          more = changes.length === max || readBytes > READ_SIZE_MAX_BYTES;
          if (more) break;
          const { modRevision: revision, timeMs: atMs, type, value } = record;
          const { name: master = "", party = "" } = permits.masterOf(record.author) ?? {};
          const isDeletion = type === "delete";
          changes.push({ revision, atMs, isDeletion, master, party, sizeBytes: value.length });
          readBytes += record.bytes.length;
        }
        const header = context.responseHeader(context.revision);
        call.reply(encodeFrame(kmmrRpcs.history.response, { header, changes, more }));
      });
    }),
  ];
}
