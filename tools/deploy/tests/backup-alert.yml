# For `promtool test rules`: four clusters, three hours after time 0.
rule_files: [../../../deploy/prometheus/muster-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'muster_backup_interval_seconds{job="fresh"}', values: 3600+0x180 }
      - { series: 'muster_backup_last_success_timestamp_seconds{job="fresh"}', values: 0+60x180 }
      - { series: 'muster_backup_interval_seconds{job="stale"}', values: 3600+0x180 }
      - { series: 'muster_backup_last_success_timestamp_seconds{job="stale"}', values: 60+0x180 }
      - { series: 'muster_backup_interval_seconds{job="never"}', values: 3600+0x180 }
      - { series: 'muster_backup_last_success_timestamp_seconds{job="unscheduled"}', values: 60+0x180 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="MusterBackupOverdue", alertstate="firing"})
        eval_time: 3h
        exp_samples:
          - { labels: '{job="stale"}', value: 1 }
          - { labels: '{job="never"}', value: 1 }
