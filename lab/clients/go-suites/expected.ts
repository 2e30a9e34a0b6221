/** Those of upstream's tests that do not pass, each with the reason. One that only wants a quicker machine is not excused. */

/** They can show nothing of KmMR. */
export const NOT_RUN: readonly { readonly why: string; readonly names: readonly string[] }[] = [
  { why: "calls etcd's server inside its process", names: ["TestMaintenanceSnapshotFromServerClient"] },
  {
    why: "reads the log of etcd's server, and counts Raft's snapshots",
    names: ["TestV3WatchRestoreSnapshotUnsync"],
  },
  {
    why: "writes into the bbolt file of a member",
    names: ["TestMaintenanceSnapshotErrorInflight", "TestMaintenanceSnapshotWithVersionErrorInflight"],
  },
  {
    why: "starts an etcd of its own, and would pass without KmMR",
    names: ["TestSaveSnapshotFilePermissions", "TestSaveSnapshotVersion"],
  },
  {
    why: "needs a failpoint in etcd's server",
    names: ["TestMemberPromoteMemberNotLearner", "TestMaxLearnerInCluster", "TestV3NoEventsLostOnCompact"],
  },
  { why: "skips itself on etcd, too", names: ["TestTxnReadRetry", "TestLeaseKeepAliveHandleFailure"] },
];

interface Difference {
  readonly why: string;
  /** For each test what it says when it fails for that reason. */
  readonly signs: Readonly<Record<string, RegExp>>;
}

const REFUSED = /masters change with the signatures of the operators/;
const FOUR = /number of members = 4, want 3/;
const FEWER_EVENTS = /expected 10 events with watch fragmentation/;

/** They run, and have to fail. docs/etcd-compatibility.md names each difference. */
export const DIFFERENCES: readonly Difference[] = [
  {
    why: "no client changes the members",
    signs: {
      TestMemberAdd: REFUSED,
      TestMemberAddForLearner: REFUSED,
      TestMemberRemove: REFUSED,
      TestMemberUpdate: REFUSED,
      TestMemberUpdateLearner: REFUSED,
      TestMemberPromote: REFUSED,
      TestKVForLearner: REFUSED,
      TestBalancerSupportLearner: REFUSED,
      ExampleCluster_memberAdd: REFUSED,
      ExampleCluster_memberAddAsLearner: REFUSED,
      ExampleCluster_memberUpdate: REFUSED,
    },
  },
  {
    why: "a cluster has four masters at least",
    signs: {
      TestMemberList: FOUR,
      TestMemberPromoteMemberNotExist: FOUR,
      ExampleCluster_memberList: /got:\nmembers: 4\n/,
    },
  },
  {
    why: "the put that passes the quota is still taken: it is what raises the alarm",
    signs: { TestKVPutError: /database space exceeded, got <nil>/ },
  },
  {
    why: "a master does not begin with a quota that its heap cannot hold, here 300 GB",
    signs: { TestMaintenanceStatus: /a master has ended: .*--max-old-space-size/s },
  },
  {
    why: "the size of requests cannot be raised",
    signs: { TestKVLargeRequests: /limits.maxRequestBytes: Too big/ },
  },
  {
    why: "a lost quorum is noticed after 1.6 s, and the test waits 0.3 s",
    signs: { TestKVPutWithRequireLeader: /kv_test.go:196: etcdserver: request timed out/ },
  },
  {
    why: "no read fails with `leader changed`",
    signs: { TestDropReadUnderNetworkPartition: /leader changed, got <nil>/ },
  },
  {
    why: "the hash from before a compaction is not kept",
    signs: { TestCompactionHash: /actual +: .*CompactRevision:71, Revision:72/ },
  },
  {
    why: "a snapshot has the format of 3.6",
    signs: { TestMaintenanceSnapshotWithVersionVersion: /got "3\.6\.0"/ },
  },
  {
    why: "no header names a revision whose events are still to come: some clients go on from it",
    signs: { TestV3WatchProgressWaitsForSync: /Incomplete watch response!/ },
  },
  {
    why: "ten revisions of 1 MiB come in several answers",
    signs: {
      TestWatchFragmentDisableWithGRPCLimit: /expected 0 events with watch fragmentation/,
      TestWatchFragmentDisable: FEWER_EVENTS,
      TestWatchFragmentEnable: FEWER_EVENTS,
      TestWatchFragmentEnableWithGRPCLimit: FEWER_EVENTS,
    },
  },
];
