# critical: tests do not run now. warning: they run, and the repair can wait for working hours.
groups:
  - name: muster
    rules:
      # Begins with `up`, because stopped coordinators have no other metric.
      - alert: MusterNoLeader
        expr: count by (job) (up{job=~"muster.*"}) unless on (job) (muster_leader == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no reachable leader, so no run makes progress"
          description: "Start the coordinators that muster monitor shows as down."

      - alert: MusterNotScraped
        expr: absent(up{job=~"muster.*"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus has no coordinator as a target, so the other alerts cannot fire"
          description: "Add a job whose name begins with muster."

      - alert: MusterNodeDown
        expr: up{job=~"muster.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: "Read its log, and check that the token of Prometheus has not expired."

      - alert: MusterNodeBehind
        expr: muster_log_applied_index < on (job) group_left () max by (job) (muster_log_committed_index offset 1m)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind the cluster"
          description: "Run muster nodes, and muster doctor on its machine."

      # Eight reserves are 2 GiB, or 16 % of a small disk.
      - alert: MusterDiskLow
        expr: muster_disk_free_bytes < 8 * muster_disk_reserve_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of disk left"
          description: "Run muster gc, or enlarge the disk."

      - alert: MusterOverloaded
        expr: max by (job) (muster_load_level and muster_leader == 1) >= 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} refuses new runs"
          description: "muster status shows the reason."

      - alert: MusterNoWorkers
        expr: max by (job) (muster_workers{state="ready"} and on (job, instance) muster_leader == 1) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no worker that takes tasks"
          description: "Start a worker, or see muster workers."

      # Only connected workers have muster_worker_leases.
      - alert: MusterWorkerKeptOut
        expr: max by (job, worker) (muster_worker_circuit and muster_worker_leases) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.worker }} fails tests that other workers pass"
          description: "muster workers shows the reason. After the repair, use muster release."

      - alert: MusterRunWaiting
        expr: max by (job) (muster_waiting_run_age_seconds and muster_leader == 1) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A run that is {{ $value | humanizeDuration }} old gets no worker"
          description: "muster why shows what its tasks wait for."

      - alert: MusterCertificateExpiring
        expr: muster_certificate_left_seconds < 14 * 24 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Create a new one with muster certs issue."

      # A schedule that has never succeeded counts as overdue.
      - alert: MusterBackupOverdue
        expr: |
          time() - max by (job) (muster_backup_last_success_timestamp_seconds or 0 * muster_backup_interval_seconds)
            > 2 * max by (job) (muster_backup_interval_seconds > 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has no backup from the last two intervals"
          description: "Look for the failed backup in the logs of the coordinators."
