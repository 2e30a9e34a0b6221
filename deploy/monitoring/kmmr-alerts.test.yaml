# promtool test rules kmmr-alerts.test.yaml
# Whole clusters of 4, 7 and 10 masters are tested by lab/monitoring/sizes.ts.
rule_files: [kmmr-alerts.yaml]
evaluation_interval: 1m
tests:
  - name: seven masters, one caught and one away, and then another one away
    interval: 15s
    input_series:
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="a"}', values: "1x40" }
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="b"}', values: "1x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="a", member="m7"}', values: "1x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="b", member="m7"}', values: "1x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="a", member="m6"}', values: "0x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="b", member="m6"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="m7"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="b", member="m7"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="m6"}', values: "1x20 0x20" }
      - { series: 'kmmr_link_up{job="kmmr", instance="b", member="m6"}', values: "1x20 0x20" }
      - { series: 'kmmr_serving{job="kmmr", instance="a"}', values: "1x40" }
      - { series: 'etcd_server_has_leader{job="kmmr", instance="a"}', values: "1x40" }
      - { series: 'up{job="kmmr", instance="a"}', values: "1x40" }
    alert_rule_test:
      - eval_time: 4m
        alertname: KmmrMasterCaught
        exp_alerts:
          - exp_labels: { severity: critical, job: kmmr, member: m7 }
            exp_annotations:
              summary: m7 signed what no correct master signs, and is shut out
              description: "kmmr evidence list says what it did. Take its machine for an intruder's, and replace it: kmmr member replace."
      # The one that was caught is counted once.
      - { eval_time: 4m, alertname: KmmrNoFaultTolerated, exp_alerts: [] }
      - eval_time: 9m
        alertname: KmmrNoFaultTolerated
        exp_alerts:
          - exp_labels: { severity: critical, job: kmmr }
            exp_annotations:
              summary: One more master that fails stops all writes
              description: Bring back the masters that are away or do not serve, or replace them.
      - { eval_time: 9m, alertname: KmmrNoWrites, exp_alerts: [] }
  - name: one of seven masters is cut off and still scraped, and then another one is away
    interval: 15s
    input_series:
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="a"}', values: "2x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="a", member="c"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="c"}', values: "0x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="a", member="d"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="d"}', values: "1x20 0x20" }
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="b"}', values: "2x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="b", member="c"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="b", member="c"}', values: "0x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="b", member="d"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="b", member="d"}', values: "1x20 0x20" }
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="c"}', values: "2x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="c", member="a"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="c", member="a"}', values: "0x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="c", member="b"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="c", member="b"}', values: "0x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="c", member="d"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="c", member="d"}', values: "0x40" }
    alert_rule_test:
      - { eval_time: 4m, alertname: KmmrNoFaultTolerated, exp_alerts: [] }
      - eval_time: 9m
        alertname: KmmrNoFaultTolerated
        exp_alerts:
          - exp_labels: { severity: critical, job: kmmr }
            exp_annotations:
              summary: One more master that fails stops all writes
              description: Bring back the masters that are away or do not serve, or replace them.
  - name: a learner is off, and another one cut off from all
    interval: 15s
    input_series:
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="a"}', values: "1x40" }
      - { series: 'kmmr_faults_tolerated{job="kmmr", instance="l2"}', values: "1x40" }
      - { series: 'etcd_server_is_learner{job="kmmr", instance="a"}', values: "0x40" }
      - { series: 'etcd_server_is_learner{job="kmmr", instance="l2"}', values: "1x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="a", member="b"}', values: "0x40" }
      - { series: 'kmmr_convicted{job="kmmr", instance="l2", member="a"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="b"}', values: "1x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="l1"}', values: "0x40" }
      - { series: 'kmmr_link_up{job="kmmr", instance="l2", member="a"}', values: "0x40" }
    alert_rule_test:
      - { eval_time: 9m, alertname: KmmrNoFaultTolerated, exp_alerts: [] }
  - name: nobody serves but a learner
    interval: 15s
    input_series:
      - { series: 'kmmr_serving{job="kmmr", instance="a"}', values: "0x10" }
      - { series: 'kmmr_serving{job="kmmr", instance="b"}', values: "0x10" }
      - { series: 'kmmr_serving{job="kmmr", instance="l"}', values: "1x10" }
      - { series: 'etcd_server_is_learner{job="kmmr", instance="l"}', values: "1x10" }
      - { series: 'etcd_server_has_leader{job="kmmr", instance="l"}', values: "1x10" }
      - { series: 'up{job="kmmr", instance="a"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 1m
        alertname: KmmrNoWrites
        exp_alerts:
          - exp_labels: { severity: critical, job: kmmr }
            exp_annotations:
              summary: No master serves
              description: "More masters are away than may be, or their disks hang. Bring masters back: one is often enough."
  - name: one cluster loses its quorum, all masters of another are down, and something else is down
    interval: 15s
    input_series:
      - { series: 'up{job="few", instance="a"}', values: "1x60" }
      - { series: 'kmmr_serving{job="few", instance="a"}', values: "1x60" }
      - { series: 'etcd_server_has_leader{job="few", instance="a"}', values: "1x8 0x51" }
      - { series: 'up{job="none", instance="a"}', values: "1x8 0x51" }
      - { series: 'kmmr_serving{job="none", instance="a"}', values: "1x8 stale" }
      - { series: 'etcd_server_has_leader{job="none", instance="a"}', values: "1x8 stale" }
      - { series: 'up{job="other", instance="a"}', values: "0x60" }
    alert_rule_test:
      - { eval_time: 2m, alertname: KmmrNoWrites, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="KmmrNoWrites", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - { labels: '{job="few"}', value: 1 }
          - { labels: '{job="none"}', value: 1 }
  - name: a party fills its share of a store that is half empty
    interval: 1m
    input_series:
      - { series: 'kmmr_party_share_used_ratio{job="kmmr", instance="a"}', values: "0.81x20" }
      - { series: 'kmmr_party_share_used_ratio{job="kmmr", instance="b"}', values: "0.79x20" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kmmr", instance="a"}', values: "50x20" }
      - { series: 'etcd_server_quota_backend_bytes{job="kmmr", instance="a"}', values: "100x20" }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="KmmrAlmostFull", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: certificates end
    interval: 1m
    input_series:
      - { series: 'kmmr_certificate_end_timestamp_seconds{job="kmmr", instance="a"}', values: "2599200x700" }
    alert_rule_test:
      # 30 days and two hours before the end, and ten hours later.
      - { eval_time: 1h, alertname: KmmrCertificatesEnd, exp_alerts: [] }
      - eval_time: 10h
        alertname: KmmrCertificatesEnd
        exp_alerts:
          - exp_labels: { severity: warning, job: kmmr, instance: a }
            exp_annotations:
              summary: Certificates of a end in 29d 16h 0m 0s
              description: "Make new ones with kmmr certificates renew, and copy them to the hosts. Nothing is restarted."
  - name: a false result comes on record, which its master denies; later nobody is scraped for an hour
    interval: 5m
    input_series:
      - { series: 'kmmr_dissented{job="kmmr", instance="a", member="d"}', values: "0 0 1x3 _x12 1x290" }
      - { series: 'kmmr_dissented{job="kmmr", instance="b", member="d"}', values: "0 0 1x3 _x12 1x290" }
      - { series: 'kmmr_dissented{job="kmmr", instance="c", member="d"}', values: "0 0 1x3 _x12 1x290" }
      - { series: 'kmmr_dissented{job="kmmr", instance="d", member="d"}', values: "0x305" }
    alert_rule_test:
      - { eval_time: 5m, alertname: KmmrMasterDissented, exp_alerts: [] }
      - eval_time: 23h
        alertname: KmmrMasterDissented
        exp_alerts:
          - exp_labels: { severity: warning, job: kmmr, member: d }
            exp_annotations:
              summary: "d signed another state or execution than a quorum, and is not shut out"
              description: "kmmr evidence list says when. If its log names no damage at that time, it lies: replace it."
      - { eval_time: 25h, alertname: KmmrMasterDissented, exp_alerts: [] }
  - name: one master of four slanders another in its metrics, while a third is away
    interval: 1m
    input_series:
      - { series: 'kmmr_convicted{job="kmmr", instance="a", member="a"}', values: "0x2" }
      - { series: 'kmmr_convicted{job="kmmr", instance="b", member="a"}', values: "0x2" }
      - { series: 'kmmr_convicted{job="kmmr", instance="d", member="a"}', values: "1x2" }
      - { series: 'kmmr_convicted{job="kmmr", instance="d", member="a", once="more"}', values: "1x2" }
      - { series: 'kmmr_dissented{job="kmmr", instance="a", member="a"}', values: "0x2" }
      - { series: 'kmmr_dissented{job="kmmr", instance="b", member="a"}', values: "0x2" }
      - { series: 'kmmr_dissented{job="kmmr", instance="d", member="a"}', values: "1x2" }
      - { series: 'kmmr_dissented{job="kmmr", instance="d", member="a", once="more"}', values: "1x2" }
    alert_rule_test:
      - { eval_time: 1m, alertname: KmmrMasterCaught, exp_alerts: [] }
      - { eval_time: 1m, alertname: KmmrMasterDissented, exp_alerts: [] }
  - name: all that is worth a warning goes wrong at one master, and nearly so at another
    interval: 1m
    input_series:
      - { series: 'kmmr_state_damage_total{job="kmmr", instance="a"}', values: "0x15 1x5" }
      - { series: 'kmmr_state_damage_total{job="kmmr", instance="b"}', values: "1x20" }
      - { series: 'kmmr_clock_behind_seconds{job="kmmr", instance="a"}', values: "-2x20" }
      - { series: 'kmmr_clock_behind_seconds{job="kmmr", instance="b"}', values: "0.9x20" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kmmr", instance="a"}', values: "90x20" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kmmr", instance="b"}', values: "79x20" }
      - { series: 'etcd_server_quota_backend_bytes{job="kmmr", instance="a"}', values: "100x20" }
      - { series: 'etcd_server_quota_backend_bytes{job="kmmr", instance="b"}', values: "100x20" }
      - { series: 'etcd_server_leader_changes_seen_total{job="kmmr", instance="a"}', values: "0+1x20" }
      - { series: 'etcd_server_leader_changes_seen_total{job="kmmr", instance="b"}', values: "0+1x20" }
      - { series: 'kmmr_misbehaviour_total{job="kmmr", instance="b", member="a"}', values: "0+5x20" }
      - { series: 'kmmr_misbehaviour_total{job="kmmr", instance="a", member="b"}', values: "0+0.28x20" }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kmmr", instance="a", le="0.2"}',
          values: "0+60x20",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kmmr", instance="a", le="+Inf"}',
          values: "0+60x20",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kmmr", instance="b", le="0.1"}',
          values: "0+60x20",
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kmmr", instance="b", le="+Inf"}',
          values: "0+60x20",
        }
    promql_expr_test:
      - expr: count by (alertname, instance, member) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KmmrStateDamaged", instance="a"}', value: 1 }
          - { labels: '{alertname="KmmrMasterMisbehaves", instance="b", member="a"}', value: 1 }
          - { labels: '{alertname="KmmrClockOff", instance="a"}', value: 1 }
          - { labels: '{alertname="KmmrAlmostFull", instance="a"}', value: 1 }
          - { labels: '{alertname="KmmrSlowDisk", instance="a"}', value: 1 }
          - { labels: '{alertname="KmmrLeadersChange"}', value: 1 }
  - name: a liar has series that differ only in a label of the alert, or are no number, and hides nothing of a correct master
    interval: 1m
    input_series:
      - { series: 'kmmr_misbehaviour_total{job="kmmr", instance="a", member="d"}', values: "0+5x70" }
      - { series: 'kmmr_misbehaviour_total{job="kmmr", instance="d", member="d"}', values: "NaN+0x70" }
      - { series: 'kmmr_state_damage_total{job="kmmr", instance="a"}', values: "0+1x70" }
      - { series: 'kmmr_state_damage_total{job="kmmr", instance="d", severity="x"}', values: "0+1x70" }
      - { series: 'kmmr_state_damage_total{job="kmmr", instance="d", severity="y"}', values: "0+1x70" }
      - { series: 'kmmr_clock_behind_seconds{job="kmmr", instance="a"}', values: "5x70" }
      - { series: 'kmmr_clock_behind_seconds{job="kmmr", instance="d", severity="x"}', values: "5x70" }
      - { series: 'kmmr_clock_behind_seconds{job="kmmr", instance="d", severity="y"}', values: "5x70" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kmmr", instance="a"}', values: "90x70" }
      - {
          series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kmmr", instance="d", severity="x"}',
          values: "90x70",
        }
      - {
          series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kmmr", instance="d", severity="y"}',
          values: "90x70",
        }
      - { series: 'etcd_server_quota_backend_bytes{job="kmmr", instance="a"}', values: "100x70" }
      - {
          series: 'etcd_server_quota_backend_bytes{job="kmmr", instance="d", severity="x"}',
          values: "100x70",
        }
      - {
          series: 'etcd_server_quota_backend_bytes{job="kmmr", instance="d", severity="y"}',
          values: "100x70",
        }
      - { series: 'kmmr_certificate_end_timestamp_seconds{job="kmmr", instance="a"}', values: "9x70" }
      - {
          series: 'kmmr_certificate_end_timestamp_seconds{job="kmmr", instance="d", severity="x"}',
          values: "9x70",
        }
      - {
          series: 'kmmr_certificate_end_timestamp_seconds{job="kmmr", instance="d", severity="y"}',
          values: "9x70",
        }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", instance="a"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="KmmrMasterMisbehaves"}', value: 1 }
          - { labels: '{alertname="KmmrStateDamaged"}', value: 1 }
          - { labels: '{alertname="KmmrClockOff"}', value: 1 }
          - { labels: '{alertname="KmmrAlmostFull"}', value: 1 }
          - { labels: '{alertname="KmmrCertificatesEnd"}', value: 1 }
  - name: a master that is scraped is cut off from two of the three others
    interval: 1m
    input_series:
      - { series: 'kmmr_link_up{job="kmmr", instance="a", member="d"}', values: "0x6" }
      - { series: 'kmmr_link_up{job="kmmr", instance="b", member="d"}', values: "0x6" }
      - { series: 'kmmr_link_up{job="kmmr", instance="c", member="d"}', values: "1x6" }
      - { series: 'kmmr_link_up{job="kmmr", instance="d", member="c"}', values: "1x6" }
    promql_expr_test:
      - expr: count by (member) (ALERTS{alertname="KmmrMasterAway", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{member="d"}', value: 1 }]
  - name: a liar says a day ahead that a master is on record, which then joins and comes on record
    interval: 5m
    input_series:
      - { series: 'kmmr_dissented{job="kmmr", instance="d", member="e"}', values: "1x320" }
      - { series: 'kmmr_dissented{job="kmmr", instance="a", member="d"}', values: "0x320" }
      - { series: 'kmmr_dissented{job="kmmr", instance="a", member="e"}', values: "_x300 1x20" }
      - { series: 'kmmr_dissented{job="kmmr", instance="b", member="d"}', values: "0x320" }
      - { series: 'kmmr_dissented{job="kmmr", instance="b", member="e"}', values: "_x300 1x20" }
      - { series: 'kmmr_dissented{job="kmmr", instance="c", member="d"}', values: "0x320" }
      - { series: 'kmmr_dissented{job="kmmr", instance="c", member="e"}', values: "_x300 1x20" }
    promql_expr_test:
      - expr: count by (member) (ALERTS{alertname="KmmrMasterDissented", alertstate="firing"})
        eval_time: 26h
        exp_samples: [{ labels: '{member="e"}', value: 1 }]
