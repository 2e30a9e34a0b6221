# Alerts for Prometheus, right for any number of masters. What to do is in docs/operations.md.
# A liar can write what it likes into its metrics, with any labels. So each master's series are first made one: else a rule would fail.
groups:
  - name: kmmr
    rules:
      - alert: KmmrMasterCaught
        # More than a third of those that are scraped say so, each counted once. Not an average: a liar alone would speak of a name that it makes up.
        expr: |
          sum by (job, member) (max by (job, instance, member) (kmmr_convicted == bool 1))
            / on (job) group_left
          count by (job) (max by (job, instance) (kmmr_convicted)) > 0.34
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.member }} signed what no correct master signs, and is shut out"
          description: "kmmr evidence list says what it did. Take its machine for an intruder's, and replace it: kmmr member replace."

      - alert: KmmrNoWrites
        # A master without a quorum still serves what it has, but knows no leader. And where all are down, none says anything.
        # So it is silent only while more than a third say that they serve: liars are fewer.
        # Nor where some say that they do not, and are more than a third with those that are down: masters whose disks hang still send heartbeats, and the others keep their leader.
        expr: |
          count by (job) (up and on (job, instance) last_over_time(kmmr_serving[1d]))
            unless
          count by (job) (
            max by (job, instance) (kmmr_serving == 1) and on (job, instance) (etcd_server_has_leader == 1)
              unless on (job, instance) (etcd_server_is_learner == 1)
          )
            > on (job)
          count by (job) (
            max by (job, instance) (up) and on (job, instance) last_over_time(kmmr_serving[1d])
              unless on (job, instance) (last_over_time(etcd_server_is_learner[1d]) == 1)
          ) / 3
            or
          count by (job) (
            max by (job, instance) (kmmr_serving == 0 or up == 0) and on (job, instance) last_over_time(kmmr_serving[1d])
              and on (job) (kmmr_serving == 0)
              unless on (job, instance) (last_over_time(etcd_server_is_learner[1d]) == 1)
          )
            > on (job)
          count by (job) (
            max by (job, instance) (up) and on (job, instance) last_over_time(kmmr_serving[1d])
              unless on (job, instance) (last_over_time(etcd_server_is_learner[1d]) == 1)
          ) / 3
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No master serves"
          description: "More masters are away than may be, or their disks hang. Bring masters back: one is often enough."

      # What each master sees: it counts for itself those that it cannot reach and that were not caught. Learners are in no quorum,
      # and have no series of kmmr_convicted. The median of these views counts: one that is cut off, or lies, reaches nobody.
      # Of an infinite one the median would be no number.
      # Those that have a leader and do not serve are taken off, too, for their links are up. A liar can so count twice, but hide nothing.
      - alert: KmmrNoFaultTolerated
        expr: |
          quantile by (job) (0.5,
            (clamp(max by (job, instance) (kmmr_faults_tolerated), -100, 100) unless on (job, instance) (etcd_server_is_learner == 1))
              - on (job, instance)
            (
              count by (job, instance) ((kmmr_link_up == 0) and on (job, instance, member) (kmmr_convicted == 0))
                or on (job, instance)
              clamp(max by (job, instance) (kmmr_faults_tolerated), 0, 0)
            )
          )
            - on (job)
          (
            count by (job) (
              max by (job, instance) (kmmr_serving == 0) and on (job, instance) (etcd_server_has_leader == 1)
                unless on (job, instance) (etcd_server_is_learner == 1)
            )
              or on (job)
            0 * count by (job) (kmmr_faults_tolerated)
          ) <= 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "One more master that fails stops all writes"
          description: "Bring back the masters that are away or do not serve, or replace them."

      - alert: KmmrMasterAway
        # Most of those that speak of it say so, each counted once: one that is cut off misses all others, and f may be.
        # And more than a third speak of it, so that its name is not made up.
        expr: |
          avg by (job, member) (max by (job, instance, member) (kmmr_link_up == bool 0)) > 0.5
            and on (job, member)
          count by (job, member) (max by (job, instance, member) (kmmr_link_up))
            / on (job) group_left
          count by (job) (max by (job, instance) (kmmr_link_up)) > 0.34
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} is away"
          description: "Its process, host or network is down. The others go on; start it, and it catches up by itself."

      - alert: KmmrMasterNotServing
        expr: min by (job, instance) (kmmr_serving) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs, and does not serve"
          description: "kmmr status says why: its disk hangs, it is far behind, or it takes a state. Until then it counts as a master that has failed."

      - alert: KmmrStateDamaged
        expr: max by (job, instance) (increase(kmmr_state_damage_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} held data that was damaged or changed, and took what is right from the others"
          description: "kmmr check says what it was. If it comes again, change its disk or memory."

      - alert: KmmrMasterDissented
        # Counted as for KmmrMasterCaught. For a day only: the record stays for ever, also of a master that has mended itself.
        expr: |
          sum by (job, member) (max by (job, instance, member) (kmmr_dissented == bool 1))
            / on (job) group_left
          count by (job) (max by (job, instance) (kmmr_dissented)) > 0.34
            unless
          sum by (job, member) (max by (job, instance, member) (max_over_time(kmmr_dissented[1d] offset 1d) == bool 1))
            / on (job) group_left
          count by (job) (max by (job, instance) (max_over_time(kmmr_dissented[1d] offset 1d))) > 0.34
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} signed another state or execution than a quorum, and is not shut out"
          description: "kmmr evidence list says when. If its log names no damage at that time, it lies: replace it."

      - alert: KmmrMasterMisbehaves
        # By who says so: a liar may trouble one master only, or make up a count.
        expr: sum by (job, instance, member) (increase(kmmr_misbehaviour_total[10m])) > 3
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} sends what no correct master does, says {{ $labels.instance }}"
          description: "Its log, and those of the others, say what. It is faulty, or somebody has taken it over. Where only one master says so, that one may be the liar."

      - alert: KmmrClockOff
        expr: max by (job, instance) (abs(kmmr_clock_behind_seconds)) > 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off"
          description: "Set it (NTP). Beyond two seconds the master counts as failed."

      - alert: KmmrAlmostFull
        expr: >-
          max by (job, instance) (etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes) > 0.8
          or max by (job, instance) (kmmr_party_share_used_ratio) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The store, or under rules the share of this master's party, is {{ $value | humanizePercentage }} full; at 100 % only deletes are taken"
          description: "Delete and compact, or raise the quota: kmmr settings set quota=..."

      - alert: KmmrSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in a hundred syncs of the log of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: "Give the log a quicker disk, or one of its own."

      - alert: KmmrLeadersChange
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total[15m])) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} changes of the leader in 15 minutes"
          description: "The logs say why masters ask for another one: too little processor, a slow network, or a master that drags."

      - alert: KmmrCertificatesEnd
        expr: min by (job, instance) (kmmr_certificate_end_timestamp_seconds) - time() < 30 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Certificates of {{ $labels.instance }} end in {{ $value | humanizeDuration }}"
          description: "Make new ones with kmmr certificates renew, and copy them to the hosts. Nothing is restarted."
