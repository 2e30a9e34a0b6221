/**
 * What a member said last, told to it by the others when their link comes up: its own signature proves to it what its
 * disk has forgotten, because an older copy was put back. It then goes on probation, as after the loss of its log.
 *
 * Only what had to be on its disk before it left can prove that. A plain WRITE need not be there, and silence proves
 * nothing: when all start at once, nobody is on probation. A plain WRITE is good for something else: see `recall`.
 */
import type { Core } from "./core.ts";
import { decodeMessage, decodeStopDataBody, encodeMessage, type Message } from "./messages.ts";
import { stopDataStatement } from "./statements.ts";

/**
 * Reminds a peer of its newest ACCEPT, logged WRITE and STOPDATA, and of its WRITE in the ballot in progress, as far as they
 * are at hand.
 */
export function remind(core: Core, peer: number): void {
  const said: Message[] = [...core.archive.newestOf(peer, core.instance)];
  const { instance, regency } = core;
  const write = instance.find(regency)?.writes.votes[peer];
  if (write !== undefined && write.vote.logged === undefined) {
    const { digest, vote } = write;
    const { signature } = vote;
    said.push({ type: "write", regency, cid: instance.cid, digest, signature, logged: undefined });
  }
  const report = core.change.collects.get(peer)?.collect;
  if (report !== undefined) {
    said.push({ type: "stopData", body: report.body, signature: report.signature });
  }
  if (said.length > 0)
    core.send(peer, { type: "reminder", said: said.map((message) => encodeMessage(message).slice()) });
}

/** Another member holds these messages to be this one's. Throws DecodeError. */
export function onReminder(core: Core, from: number, said: readonly Uint8Array[]): void {
  for (const bytes of said) {
    const message = decodeMessage(bytes);
    if (!isNews(core, message)) {
      if (message.type === "write") recall(core, message);
      continue;
    }
    if (!isOwn(core, message)) {
      core.report("untrue", from, "shows this member a signature that it did not make");
      return;
    }
    forget(core, `${message.type} that another member has of it`);
    return;
  }
}

/**
 * Others still have this member's WRITE in the ballot in which it may vote no more since its restart: it is the only one that
 * it gave there, and counts for this member, too. So nobody needs another ballot because of the restart, where a faulty member
 * keeps its votes back. Nothing is signed for that.
 */
function recall(core: Core, message: Extract<Message, { type: "write" }>): void {
  const { instance, regency, self } = core;
  const { cid, digest, signature, logged } = message;
  if (cid !== instance.cid || message.regency !== regency || instance.writtenIn >= regency) return;
  const write = { member: self, signature, logged };
  if (!core.pen.isBurned(regency, cid) || core.onProbation || !core.checker.write(message, write)) return;
  instance.writtenIn = regency;
  instance.ballot(regency).writes.add(digest, write);
  core.ownVotes.write = core.broadcast(message);
}

/** Whether it is a promise that this member should know of, and does not. */
function isNews(core: Core, message: Message): boolean {
  // A member whose state was set aside begins at 0, and its log has rightly lost what lies before the checkpoint.
  // Nor is it news what a probation has settled, though a crash took the state since: the log has that certificate.
  const decided = Math.max(core.lastDecided, core.checkpoint?.cid ?? 0, core.promises.loggedCertificate);
  switch (message.type) {
    case "write":
      if (message.logged === undefined) return false;
      return message.cid > decided && !core.pen.hasPromised(message);
    case "accept":
      return message.cid > decided && !core.pen.hasPromised(message);
    case "stopData":
      return decodeStopDataBody(message.body).regency > core.regency;
    default:
      return false;
  }
}

function isOwn(core: Core, message: Message): boolean {
  const { self: member, checker } = core;
  switch (message.type) {
    case "write":
      return checker.write(message, { ...message, member });
    case "accept":
      return checker.accept(message, { ...message, member, late: false });
    case "stopData": {
      const statement = stopDataStatement(core.membership.digest, message.body);
      return checker.signedBy(member, statement, message.signature);
    }
    default:
      return false;
  }
}

/**
 * This member is shown a promise that its disk does not know of: it votes no more before the others are past all that it
 * may have promised.
 */
function forget(core: Core, what: string): void {
  if (core.promises.probation !== undefined) return;
  core.promises.probation = { limit: undefined };
  core.appendState();
  core.effects.push({ type: "trace", event: { kind: "forgotten", what } });
}
