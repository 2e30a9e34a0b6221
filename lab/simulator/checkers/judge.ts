/**
 * An offline judge over all bytes that are sent: would anybody convict a correct member by what it signed? It knows
 * what was decided, as certificates tell anybody; not who knew that when, for whoever is shown two signatures does not either.
 *
 * Signatures count wherever they stand: in the member's own message, or inside a certificate, claim or report that
 * anybody passes on. By the same law it tells when a liar has first signed what could convict it.
 */
import { toByteString } from "../../../src/base/bytes.ts";
import { DecodeError, readIf } from "../../../src/base/codec.ts";
import type { Hasher, Verifier } from "../../../src/base/crypto.ts";
import { settledBy } from "../../../src/consensus/bindings.ts";
import { decodeBundle } from "../../../src/consensus/bundle.ts";
import { CertificateChecker } from "../../../src/consensus/certificates.ts";
import { falsePartOf, flawOfValue, nameOfPart } from "../../../src/consensus/flaws.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import {
  type DecisionCertificate,
  decodeStopDataBody,
  encodeSyncContent,
  type Message,
  type StopDataBody,
} from "../../../src/consensus/messages.ts";
import type { BallotClaim } from "../../../src/consensus/selection.ts";
import {
  acceptStatement,
  bundleStatement,
  checkpointStatement,
  decidedStatement,
  stopDataStatement,
  syncStatement,
  writeStatement,
} from "../../../src/consensus/statements.ts";
import { valueDigest } from "../../../src/consensus/value.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { peekMessage } from "./peek.ts";
import { ValueJudge } from "./value-judge.ts";

interface Vote {
  readonly cid: number;
  readonly regency: number;
}

/** What one member has signed. */
interface Dossier {
  /** What it signed under each name that may be signed for one thing only. */
  readonly signed: Map<string, string>;
  readonly accepts: Vote[];
  readonly logged: Vote[];
  readonly reports: StopDataBody[];
}

/** Signatures that were looked at and need not be again. */
const SEEN_MAX = 50_000;

/** Told of a member that has signed what no correct one does; `isProof`: members convict for that, too. */
export type Guilty = (member: MemberIndex, what: string, isProof: boolean) => void;

/** Of one view; members are named by their places in it. */
export class Judge {
  readonly values = new ValueJudge();
  /** What the SYNC of each regency binds, by instance. */
  readonly #bound = new Map<number, ReadonlyMap<number, BallotClaim> | undefined>();
  readonly #membership: Membership;
  readonly #hasher: Hasher;
  readonly #verifier: Verifier;
  readonly #guilty: Guilty;
  readonly #checker: CertificateChecker;
  readonly #dossiers: ReadonlyMap<MemberIndex, Dossier>;
  readonly #seen = new Set<string>();
  readonly #convicted = new Set<MemberIndex>();

  constructor(membership: Membership, hasher: Hasher, verifier: Verifier, guilty: Guilty) {
    this.#membership = membership;
    this.#hasher = hasher;
    this.#verifier = verifier;
    this.#guilty = guilty;
    this.#checker = new CertificateChecker(membership, verifier);
    this.#dossiers = new Map(
      membership.members.map((_, member) => [
        member,
        { signed: new Map(), accepts: [], logged: [], reports: [] },
      ]),
    );
  }

  /** Anybody sends this. */
  sent(from: MemberIndex, bytes: Uint8Array): void {
    try {
      this.#read(from, peekMessage(bytes));
    } catch (error) {
      // Only Byzantine members send what is no message.
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  #read(from: MemberIndex, message: Message): void {
    const { digest: view } = this.#membership;
    switch (message.type) {
      case "bundle":
        this.#bundle(message.bundle);
        return;
      case "propose": {
        const { cid, regency, signature } = message;
        const digest = valueDigest(this.#hasher, message.value);
        if (this.#has(from, signature, () => writeStatement(view, regency, cid, digest))) {
          this.#once(from, `WRITE in ballot (${cid}, ${regency})`, digest);
          const flaw = flawOfValue(message.value, cid);
          if (flaw !== undefined) this.#convict(from, `proposes ${flaw}`);
          else this.values.proposed(digest, message.value);
          this.#fits(from, message, digest, true);
        }
        return;
      }
      case "write":
        this.#write(from, message);
        return;
      case "accept":
        this.#accept(from, message);
        return;
      case "decided":
        this.#decided(from, message);
        return;
      case "stopData":
        this.#stopData(from, message.body, message.signature);
        return;
      case "sync": {
        const { authority, collects, signature } = message.sync;
        const content = this.#hasher.hash(encodeSyncContent(message.sync));
        if (this.#has(from, signature, () => syncStatement(view, authority.regency, content))) {
          // That of another one is to members a SYNC with a bad signature.
          const leads = authority.regency > 0 && this.#membership.leaderOf(authority.regency) === from;
          this.#once(from, `SYNC of regency ${authority.regency}`, content, leads);
          const reports = collects.flatMap(({ body }) => readIf(decodeStopDataBody, body) ?? []);
          if (leads) this.#bound.set(authority.regency, settledBy(this.#membership, reports)?.bindings);
        }
        for (const { member, body, signature: own } of collects) this.#stopData(member, body, own);
        return;
      }
      case "decisions":
        this.#certificate(message.certificate);
        for (const { bundles } of message.instances) for (const bundle of bundles) this.#bundle(bundle);
        return;
      case "checkpoint":
        this.#checkpoint(from, message);
        return;
      case "checkpointCertificate": {
        const { cid, root, signatures } = message.certificate;
        for (const { member, signature } of signatures) this.#checkpoint(member, { cid, root, signature });
        this.#certificate(message.decision);
        return;
      }
      default:
    }
  }

  /** Whether this is the signature of a member that is innocent so far, and was not looked at before. */
  #has(member: MemberIndex, signature: Uint8Array, statement: () => Uint8Array): boolean {
    if (!this.#dossiers.has(member) || this.#convicted.has(member)) return false;
    const key = toByteString(signature, 0, 16);
    if (this.#seen.has(key)) return false;
    if (!this.#verifier.verify(this.#membership.members[member]!.publicKey, statement(), signature))
      return false;
    if (this.#seen.size >= SEEN_MAX) this.#seen.clear();
    this.#seen.add(key);
    return true;
  }

  /** Under this name the member may sign one thing only. */
  #once(member: MemberIndex, name: string, digest: Uint8Array, isProof = true): void {
    const { signed } = this.#dossiers.get(member)!;
    const digestKey = toByteString(digest);
    const before = signed.get(name);
    if (before === undefined) signed.set(name, digestKey);
    else if (before !== digestKey) this.#convict(member, `signs a second ${name}`, isProof);
  }

  /** Members look for that in PROPOSEs only, but a WRITE could be held against its signer as well. */
  #fits(member: MemberIndex, { cid, regency }: Vote, digest: Uint8Array, isProposal: boolean): void {
    const leads = regency > 0 && this.#membership.leaderOf(regency) === member;
    const bound = leads ? this.#bound.get(regency)?.get(cid) : undefined;
    const isFree = bound === undefined || bound.digestKey === toByteString(digest);
    const misfit = isFree ? this.values.misfitOf(digest) : "another value than its SYNC binds";
    if (misfit !== undefined) this.#convict(member, `signs ${misfit}`, leads && isProposal);
  }

  #bundle(encoded: Uint8Array): void {
    const { digest: view } = this.#membership;
    const bundle = decodeBundle(this.#hasher, view, encoded);
    const { origin, incarnation, seq, digest, signature } = bundle;
    if (this.#has(origin, signature, () => bundleStatement(view, { incarnation, seq, digest }))) {
      this.values.bundle(bundle);
      this.#once(origin, `bundle ${seq} of incarnation ${incarnation}`, digest);
    }
  }

  #write(member: MemberIndex, write: Omit<Extract<Message, { type: "write" }>, "type">): void {
    const { cid, regency, digest, signature, logged } = write;
    const statement = () => writeStatement(this.#membership.digest, regency, cid, digest, logged);
    if (!this.#has(member, signature, statement)) return;
    this.#once(member, `WRITE in ballot (${cid}, ${regency})`, digest);
    this.#fits(member, write, digest, false);
    if (logged !== undefined) this.#vote(member, "logged", { cid, regency });
  }

  #accept(member: MemberIndex, accept: Omit<Extract<Message, { type: "accept" }>, "type">): void {
    const { cid, regency, digest, signature, executedCid, executionHash } = accept;
    const { digest: view } = this.#membership;
    const statement = () => acceptStatement(view, regency, cid, digest, executedCid, executionHash);
    if (!this.#has(member, signature, statement)) return;
    this.#once(member, `ACCEPT in ballot (${cid}, ${regency})`, digest);
    this.#vote(member, "accepts", { cid, regency });
  }

  #decided(member: MemberIndex, decided: Omit<Extract<Message, { type: "decided" }>, "type">): void {
    const { cid, digest, signature, executedCid, executionHash } = decided;
    const statement = () =>
      decidedStatement(this.#membership.digest, cid, digest, executedCid, executionHash);
    if (this.#has(member, signature, statement)) this.#once(member, `DECIDED for instance ${cid}`, digest);
  }

  #checkpoint(
    member: MemberIndex,
    {
      cid,
      root,
      signature,
    }: { readonly cid: number; readonly root: Uint8Array; readonly signature: Uint8Array },
  ): void {
    if (!this.#has(member, signature, () => checkpointStatement(this.#membership.digest, cid, root))) return;
    this.#once(member, `root for the checkpoint at instance ${cid}`, root, false);
  }

  #certificate({ cid, regency, digest, accepts }: DecisionCertificate): void {
    for (const { member, late, ...accept } of accepts) {
      if (late) this.#decided(member, { cid, digest, ...accept });
      else this.#accept(member, { cid, regency, digest, ...accept });
    }
  }

  #stopData(member: MemberIndex, bytes: Uint8Array, signature: Uint8Array): void {
    const body = decodeStopDataBody(bytes);
    if (body.decided !== undefined) this.#certificate(body.decided);
    for (const { cid, regency, digest, writes } of body.claims) {
      for (const write of writes) this.#write(write.member, { cid, regency, digest, ...write });
    }
    if (!this.#has(member, signature, () => stopDataStatement(this.#membership.digest, bytes))) return;
    this.#once(member, `STOPDATA of regency ${body.regency}`, this.#hasher.hash(bytes));
    const part = falsePartOf(body, this.#checker);
    if (part !== undefined) this.#convict(member, `reports ${nameOfPart(part)}`);
    const { reports, accepts, logged } = this.#dossiers.get(member)!;
    reports.push(body);
    for (const vote of accepts) this.#compare(member, "accepts", vote, body);
    for (const vote of logged) this.#compare(member, "logged", vote, body);
  }

  #vote(member: MemberIndex, kind: "accepts" | "logged", vote: Vote): void {
    const dossier = this.#dossiers.get(member)!;
    dossier[kind].push(vote);
    for (const report of dossier.reports) this.#compare(member, kind, vote, report);
  }

  /** A report tells of every ACCEPT and logged WRITE in a lower regency that its certificate does not cover. */
  #compare(member: MemberIndex, kind: "accepts" | "logged", vote: Vote, report: StopDataBody): void {
    const { cid, regency } = vote;
    if (regency >= report.regency || cid <= (report.decided?.cid ?? 0)) return;
    const told = kind === "accepts" ? report.claims : report.logged;
    if (told.some((other) => other.cid === cid && other.regency >= regency)) return;
    const name = kind === "accepts" ? "ACCEPT" : "logged WRITE";
    this.#convict(
      member,
      `hides its ${name} in ballot (${cid}, ${regency}) in the STOPDATA of regency ${report.regency}`,
    );
  }

  /** Once for each member: the first thing tells the story. */
  #convict(member: MemberIndex, what: string, isProof = true): void {
    if (this.#convicted.has(member)) return;
    if (isProof) this.#convicted.add(member);
    this.#guilty(member, what, isProof);
  }
}
