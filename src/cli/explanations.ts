/**
 * What every alert (deploy/monitoring), and every line of a master's log that is a warning or an error, means, and what to do. The
 * same rows stand in docs/operations.md; explanations.test.ts holds both complete.
 */
import { NOTICES } from "./notices.ts";

export interface Explanation {
  /** Of an alert its name, of a line of the log its text (`msg`) or the beginning of it. */
  readonly name: string;
  readonly means: string;
  readonly action: string;
}

const FAULT = {
  means: "a fault in kmmr itself; the request failed, and the master goes on",
  action: "nothing now. Report it, with the line",
};
const SET_ASIDE = {
  means:
    "the state on this disk cannot be used. It lies in state-damaged, and the master takes it anew from the others",
  action: "wait until kmmr status shows it healthy. If it comes again, change the disk",
};

export const ALERTS: readonly Explanation[] = [
  {
    name: "KmmrMasterCaught",
    means:
      "a master signed what no correct master signs: it was taken over, or two of it run. It is shut out",
    action:
      "get up. kmmr evidence list; take its machine off the network, and replace it: kmmr member replace",
  },
  {
    name: "KmmrNoWrites",
    means:
      "no master serves: more are away than may be, or their disks hang. Nothing is lost, and nothing is written",
    action: "get up. kmmr doctor; start the masters that are down, one is often enough",
  },
  {
    name: "KmmrNoFaultTolerated",
    means: "all works, and stops with the next master that fails",
    action: "bring back the master that is away or does not serve now, before you sleep on",
  },
  {
    name: "KmmrMasterAway",
    means: "a process, a host or its network is down. The others go on",
    action: "start it in the morning; it catches up by itself",
  },
  {
    name: "KmmrMasterNotServing",
    means:
      "a master runs, and does not serve: its disk hangs, it is far behind, or it takes a state. It counts as one that has failed",
    action: "kmmr status says why. A large state takes minutes; a disk that hangs needs you now",
  },
  {
    name: "KmmrStateDamaged",
    means: "what a master held was damaged or changed. It took what is right from the others",
    action: "in the morning: kmmr check says what it was. If it comes again, change its disk or memory",
  },
  {
    name: "KmmrMasterDissented",
    means:
      "a master signed another state or execution than a quorum: it was damaged, or it lies. It is not shut out. The alert ends after a day, and comes once for each master",
    action:
      "in the morning: kmmr evidence list says when. If its log names no damage at that time, replace it",
  },
  {
    name: "KmmrMasterMisbehaves",
    means:
      "a master sends what no correct one does: another version, a broken machine, or somebody has taken it over",
    action:
      "look at its log for misbehaviour. Where you cannot explain it, stop it and replace it. Where only one master says so, that one may be the liar",
  },
  {
    name: "KmmrCertificatesEnd",
    means: "certificates of a master's client port end within 30 days; then no client reaches it any more",
    action: "kmmr certificates renew, and copy the new ones to the hosts",
  },
  {
    name: "KmmrClockOff",
    means: "a clock is more than a second off; beyond two seconds its master counts as failed",
    action: "set the clock: chronyc tracking, or timedatectl",
  },
  {
    name: "KmmrAlmostFull",
    means:
      "four fifths of the quota are used, or under rules of a party's share; when all is, only deletes are taken",
    action: "find what fills it, delete and compact; or kmmr settings set quota=...",
  },
  {
    name: "KmmrSlowDisk",
    means: "writes wait for this master's disk",
    action: "see what else writes there; give the log a quicker disk, or one of its own",
  },
  {
    name: "KmmrLeadersChange",
    means: "masters ask for another leader again and again, and writes wait each time",
    action:
      "look for a busy processor, a slow network or disk; the logs say who wants another leader, and why",
  },
];

export const LOG_LINES: readonly Explanation[] = [
  {
    name: "the etcd beside this master is made anew",
    means:
      "somebody has written there, or its data was changed; the line names the keys, unless one write had over 16 MiB. Or a compaction came that it could not follow. The master itself is well",
    action: "find out who writes there: only root and kmmr's own user can",
  },
  {
    name: "the etcd beside this master does not follow",
    means:
      "that etcd does not start or answer; the line says why. The master itself is well, and tries again",
    action: "correct storage.etcd in its config, or make room on the disk",
  },
  {
    name: "the etcd beside this master is behind",
    means:
      "it lacks revisions that the master had half a minute ago. The master itself is well, and says when the copy keeps up again",
    action: "take no snapshot of the copy meanwhile. If it stays so: a faster disk, or fewer writes",
  },
  {
    name: "certificates of the client port end soon",
    means: "within 30 days; then no client reaches this master any more",
    action: "kmmr certificates renew, and copy the new ones to the hosts",
  },
  {
    name: "convicted",
    means: "the masters have a proof that one of them lied, and have shut it out",
    action: "as with KmmrMasterCaught",
  },
  {
    name: "dissented",
    means:
      "a master has signed another state or execution than a quorum: it was damaged, or it lies. It is not shut out",
    action: "kmmr check says whether it has mended itself. If its log names no damage, replace it",
  },
  {
    name: "misbehaviour",
    means: "a master sent what no correct one does. Now and then after a restart is harmless",
    action: "as with KmmrMasterMisbehaves, if it goes on",
  },
  {
    name: "diverged",
    means:
      "this master made something else of an operation than the others. It serves nobody until that is put right",
    action: "wait a minute. If kmmr status goes on to say so: docs/operations.md, Half of the masters differ",
  },
  {
    name: "miswritten",
    means: "after diverged: the operation that first wrote something else here, with key and revision",
    action: "if it comes again, or on several masters, it is a bug: report it with this line",
  },
  {
    name: "damaged",
    means: "what lies here is not what was executed: a disk, memory, or somebody's hands. It is being mended",
    action: "as with KmmrStateDamaged",
  },
  {
    name: "mended",
    means: "what was damaged or different is right again; differences says which keys it was",
    action: "nothing",
  },
  {
    name: "refused",
    means: "this master was about to sign a second thing in place of one that it had signed, and did not",
    action:
      "see that no second process runs with its keys, and that nobody has put back an old copy of its disk. Report it",
  },
  {
    name: "forgotten",
    means:
      "the others remember promises that this disk does not know: an older copy was put back, or writes were lost",
    action: "nothing at first: it votes again once it may. Never put back copies of a master's disk",
  },
  {
    name: "there is no log here",
    means: "it starts without what it had: the disk was lost, or dataDir names another folder",
    action: "see that dataDir is mounted. If the disk is lost, nothing: it catches up before it votes",
  },
  {
    name: "the log cannot be read",
    means:
      "a master that was away asked for past writes, and this one could not read them. It gets them from another one",
    action: "look at the disk, and at the limit of open files",
  },
  {
    name: "the end of the log was cut",
    means: "a write was not finished when the machine stopped",
    action: "nothing",
  },
  { name: "the state is damaged: it is set aside", ...SET_ASIDE },
  { name: "the disk failed to keep the state", ...SET_ASIDE },
  {
    name: "this master died while it had its state open",
    means: "it was killed, or it crashed: all of its state is read once before it goes on",
    action:
      "wait: that can take a minute for each GiB. Where a probe ends it before, the next start goes without that. If nobody killed it, look for the kernel's word (dmesg): memory that ran out, or a broken disk",
  },
  {
    name: "the state could not be examined",
    means: "there was no room or no memory to read it anew; it is used as it was found",
    action: "make room on the disk, then kmmr check",
  },
  {
    name: "this master cannot go on",
    means: "its disk or its memory failed it; error says how. The process has ended",
    action: "no space: make room. Else change the disk; then start it",
  },
  {
    name: "this process cannot go on",
    means: "a fault in kmmr itself ended the process",
    action: "start it again, if the system has not. Report it, with the line",
  },
  {
    name: "stopping takes too long",
    means: "the disk was slow when the process was told to stop. What was acknowledged is safe",
    action: "nothing",
  },
  {
    name: "stopping failed",
    means: "the last writes of the state failed. What was acknowledged is in the log",
    action: "look at the disk, then start it again",
  },
  {
    name: "another process has the address of client.listen",
    means: "this master is to take the place of an etcd, which still runs; it does all but serve clients",
    action: "go on with the migration: docs/migration.md, step 5",
  },
  {
    name: "the disk does not keep up",
    means:
      "a write of the log or the state (what says which) has waited for seconds, or too many wait. After five seconds this master is not ready. It may fall behind, and catches up by itself",
    action:
      "see what else writes there, and what the kernel says of the disk. If it stays so, change the disk",
  },
  {
    name: "the process was held up",
    means:
      "it could do nothing for so long: the machine has too little processor, swaps, was paused, or its disk hung",
    action: "if it comes often, see what else runs there",
  },
  {
    name: "reaches too few masters for a quorum",
    means:
      "too many are down, or this one is cut off. Nothing is written through it until it reaches a quorum again",
    action: "kmmr doctor, on another host too; start the masters that are down, or mend this one's network",
  },
  {
    name: "link down",
    means: "the connection to another master broke; it is made again by itself",
    action: "nothing, unless KmmrMasterAway follows",
  },
  {
    name: "another key than the peer's answers at its address",
    means:
      "at the address of a master somebody else answers: a wrong address, an old genesis, or an impostor",
    action:
      "nothing in the first minute after a new master took that address. Else compare genesis.json and peer.crt on both hosts",
  },
  {
    name: "a master sends what nobody can read",
    means: "another version of kmmr, or a faulty master; its link is closed for a while",
    action: "run one version on all masters. Else as with KmmrMasterMisbehaves",
  },
  {
    name: "a master keeps this one busy",
    means: "it makes work and sends no data; its link is closed for a while",
    action: "as with KmmrMasterMisbehaves",
  },
  {
    name: "message does not fit its lane",
    means: "a fault in kmmr itself: a message was not sent",
    action: "report it, with the line",
  },
  {
    name: "old revisions were not compacted",
    means:
      "autoCompactionSeconds had its turn, and error says why nothing came of it; it tries again after as long",
    action: "nothing, unless it comes each time: then run kmmr doctor",
  },
  {
    name: "a client was refused for its certificate",
    means:
      "the first in a minute. UNABLE_TO_GET_ISSUER_CERT_LOCALLY and the like: its authority is not in client.caFile. INVALID_PURPOSE: it lacks clientAuth, or its keyUsage lacks digitalSignature. CERT_HAS_EXPIRED: it or its authority has ended, or this clock is wrong. A reason in words: the handshake was ended before it was checked, and may have been none of TLS. commonName is the certificate's own word",
    action: "if the client at that address is yours, give it a certificate that this master takes",
  },
  {
    name: "client connections were ended",
    means: "clients asked for more at a time than this process may hold, or do not read their answers",
    action: "find the client: docs/configuration.md, What to watch",
  },
  {
    name: "changed client certificates cannot be used",
    means:
      "new certificate files were found, and error says what is wrong with them. The old ones stay in use",
    action: "mend the files before the old ones expire",
  },
  {
    name: "this master has been given a vote, and uses it",
    means: "the operator has promoted it, though its config says that it is an observer",
    action: "remove that line, or remove this master and add a new observer",
  },
  {
    name: "the heap is too small for the quota",
    means: "if the store fills up, this process runs out of memory before",
    action: "give it more memory, or lower the quota",
  },
  {
    name: "the system allows too few memory maps for the quota",
    means: "if the store fills up with keys of over 64 KiB, Linux refuses this process further memory before",
    action: "raise vm.max_map_count on its host as the line says, also in /etc/sysctl.d, or lower the quota",
  },
  {
    name: "the quota in the genesis changes nothing any more",
    means: "somebody edited genesis.json after the first start, or has set another quota since",
    action: "kmmr settings set quota=...",
  },
  {
    name: "first-start had come back",
    means: "the folder of this master was copied here again after it had run; the mark was removed",
    action: "nothing",
  },
  {
    name: "this master is no member any more",
    means: "it was replaced or removed",
    action:
      "stop it, and destroy its keys. But if kmmr member list on the other hosts still has it, it was lied to: delete the file removed in its data directory, and restart it",
  },
  { name: "a request met a fault of this process", ...FAULT },
  { name: "a connection met a fault of this process", ...FAULT },
  { name: "looking after the watches met a fault of this process", ...FAULT },
  { name: "the page met a fault of this process", ...FAULT },
];

/** What clients are told, and no master logs. */
const CLIENT_ERRORS: readonly Explanation[] = [
  {
    name: "etcdserver: permission denied",
    means:
      "auth is enabled, and the client's user is missing or has no role that allows this. A certificate's common name is its user. A state that came from etcd has no users for the new certificates",
    action:
      "for the kube-apiserver of master NAME, with the certificate of admin/: etcdctl user add kube-apiserver-NAME --no-password; etcdctl user grant-role kube-apiserver-NAME root",
  },
  {
    name: "database space exceeded",
    means: "the quota is used up, and only deletes are taken. DB SIZE is not what counts for it",
    action:
      "delete and compact, or raise the quota with kmmr settings set. The metric etcd_mvcc_db_total_size_in_use_in_bytes says how much is used",
  },
];

/** What is known of an alert, a line of the log or a client's error, as it stands there or in part. */
export function explain(text: string): Explanation | undefined {
  const line = messageOf(text);
  const known = [...LOG_LINES, ...NOTICES];
  return (
    known.find(({ name }) => line.startsWith(name)) ??
    // Not first: a stranger can have the name of an alert in a line, by its certificate.
    ALERTS.find(({ name }) => text.toLowerCase().includes(name.toLowerCase())) ??
    // A single word, such as "refused", stands in many other texts, too.
    known.find(({ name }) => name.includes(" ") && line.includes(name)) ??
    CLIENT_ERRORS.find(({ name }) => text.includes(name))
  );
}

/** The message of a line of the log in either format, whatever a journal has put before it; else what was given. */
function messageOf(text: string): string {
  const found = /"msg":\s*"((?:[^"\\]|\\.)*)"/.exec(text) ?? /\b(?:info|warn|error) +[\w-]+: (.*)/.exec(text);
  return found?.[1] ?? text;
}

/** Rows as docs/operations.md has them. */
export function markdownRows(explanations: readonly Explanation[]): string {
  return explanations.map(({ name, means, action }) => `| \`${name}\` | ${means} | ${action} |\n`).join("");
}
