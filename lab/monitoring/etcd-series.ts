/**
 * The series that etcd's alerts and both of its boards read, with the labels that they ask for: for runs with an older mixin, or none.
 * By contrib/mixin of 3.8.0-alpha.0 (commit c34dc7ee, 2026-08-20). Prometheus itself adds `up`, `job` and `instance`.
 */
export const ETCD_SERIES: readonly string[] = [
  'etcd_disk_backend_commit_duration_seconds_bucket{le=~".+"}',
  'etcd_disk_wal_fsync_duration_seconds_bucket{le=~".+"}',
  "etcd_mvcc_db_total_size_in_bytes",
  "etcd_mvcc_db_total_size_in_use_in_bytes",
  "etcd_network_client_grpc_received_bytes_total",
  "etcd_network_client_grpc_sent_bytes_total",
  "etcd_network_peer_received_bytes_total",
  'etcd_network_peer_round_trip_time_seconds_bucket{To=~".+",le=~".+"}',
  "etcd_network_peer_sent_bytes_total",
  'etcd_network_peer_sent_failures_total{To=~".+"}',
  "etcd_server_has_leader",
  "etcd_server_leader_changes_seen_total",
  "etcd_server_proposals_applied_total",
  "etcd_server_proposals_committed_total",
  "etcd_server_proposals_failed_total",
  "etcd_server_proposals_pending",
  "etcd_server_quota_backend_bytes",
  ...[
    "Unknown",
    "FailedPrecondition",
    "ResourceExhausted",
    "Internal",
    "Unavailable",
    "DataLoss",
    "DeadlineExceeded",
  ].map((code) => `grpc_server_handled_total{grpc_type="unary",grpc_method=~".+",grpc_code="${code}"}`),
  ...["Watch", "Lease"].flatMap((service) =>
    ["started", "handled"].map(
      (what) => `grpc_server_${what}_total{grpc_type="bidi_stream",grpc_service="etcdserverpb.${service}"}`,
    ),
  ),
  'grpc_server_handling_seconds_bucket{grpc_type="unary",grpc_method=~".+",le=~".+"}',
  'grpc_server_started_total{grpc_type="unary"}',
  "process_resident_memory_bytes",
];
