# promtool test rules kmmr-alerts.test.yaml
rule_files: [kmmr-alerts.yaml]
evaluation_interval: 15s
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
              description: Bring back the masters that are away, or replace them.
      - { eval_time: 9m, alertname: KmmrNoWrites, exp_alerts: [] }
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
    alert_rule_test:
      - eval_time: 1m
        alertname: KmmrNoWrites
        exp_alerts:
          - exp_labels: { severity: critical, job: kmmr }
            exp_annotations:
              summary: No master serves
              description: "More masters are away than may be. Bring masters back: one is often enough."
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
