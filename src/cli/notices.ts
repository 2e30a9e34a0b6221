/** What the lines of the level info mean; warnings and errors are in explanations.ts, with the same test. */

/** In the order in which they usually come. */
export const NOTICES = [
  {
    name: "waits for the state that is made for this master",
    means: "kmmr migrate or kmmr restore is at work in its data directory",
    action: "nothing, while that command runs",
  },
  { name: "opened", means: "it has read its files, its log and its state", action: "nothing" },
  { name: "listening", means: "its ports are open. Clients wait until it serves", action: "nothing" },
  { name: "link up", means: "it is connected to that master", action: "nothing" },
  {
    name: "ready to serve",
    means: "it answers clients, for the first time since its start",
    action: "nothing",
  },
  {
    name: "wants another leader",
    means:
      "the leader was silent, slow or caught, or has handed over: reason says which. It changes once enough masters want that",
    action:
      "nothing. If it comes every few minutes, look at the load, disk and link of the leaders: kmmr status",
  },
  {
    name: "follows a leader",
    means: "that master leads now, by the signatures of a quorum",
    action: "nothing",
  },
  {
    name: "serves nobody for now",
    means: "it is far behind, or mends its data. Its clients wait, or go to another master",
    action: "nothing, if caught up follows. Else kmmr doctor",
  },
  {
    name: "takes the state from the others",
    means:
      "it has missed more than their logs hold, or its own state is wrong. phase is start, done or failed",
    action: "nothing: it tries again by itself. If it fails again and again, look at its links",
  },
  { name: "caught up", means: "it answers clients again", action: "nothing" },
  { name: "reaches a quorum again", means: "it has links to enough masters again", action: "nothing" },
  {
    name: "a change of members is signed",
    means: "the operator has signed other members. It is not in force yet",
    action: "nothing, if you know of it. Else kmmr member list, and ask who has the operator's key",
  },
  {
    name: "members or operators have changed",
    means: "such a change is in force",
    action: "nothing, if you know of it. Else kmmr member list, and ask who has the operator's key",
  },
  {
    name: "settings or rules have changed",
    means: "the operator has changed a setting, or all masters know newer rules of execution",
    action: "nothing. kmmr settings shows them",
  },
  {
    name: "client certificates read again",
    means: "the files have changed, and new connections get the new ones",
    action: "nothing",
  },
  {
    name: "old revisions are compacted",
    means: "history that is older than autoCompactionSeconds is gone",
    action: "nothing",
  },
  {
    name: "the etcd beside this master follows",
    means: "the etcd of storage.etcd runs, and gets each revision",
    action: "nothing",
  },
  {
    name: "the etcd beside this master keeps up again",
    means: "it was behind, and now has all that the master had half a minute ago",
    action: "nothing",
  },
  {
    name: "the log is written through the page cache",
    means: "this file system has no direct writes. The log is as safe, and may be slower",
    action: "nothing",
  },
  { name: "stopping", means: "it was told to end, and answers what is under way first", action: "nothing" },
] as const;
