# Prometheus alerting rules for Quorate. Load them with "rule_files: [quorate-alerts.yml]".
# Each replica exports its own metrics, so most rules aggregate over all replicas.
groups:
  - name: quorate
    rules:
      - alert: QuorateReplicaDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Quorate replica {{ $labels.instance }} is unreachable"
          description: 'Check that the host is up and that quorated is running. Run "systemctl status quorated" on the host for details.'
      - alert: QuorateNoQuorum
        expr: max(quorate_has_quorum) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Quorum is lost, and the cluster is read-only"
          description: "Start the replicas that are down. Do not remove members or delete data. If the replicas cannot be restarted, see /docs/troubleshooting/lost-quorum on any replica."
      - alert: QuorateNoFailureTolerance
        expr: max(quorate_failure_tolerance) == 0 and max(quorate_voters) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more voter failure will cause quorum loss"
          description: 'Run "quorate status" to see which voters are down, and restart them.'
      - alert: QuorateHealthCheckFailing
        expr: max(quorate_health_checks_failing{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Critical health checks are failing ({{ $value }})"
          description: 'Run "quorate status" or open the dashboard to see the failing health checks and how to fix them.'
      - alert: QuorateBackupStale
        expr: min(quorate_backup_newest_verified_age_seconds) > max(quorate_backup_target_age_seconds) or absent(quorate_backup_newest_verified_age_seconds)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "No recent verified cluster backup exists"
          description: 'Run "quorate backup status" to see whether creating or verifying backups has failed.'
      - alert: QuorateDatabaseFilling
        expr: min(quorate_database_full_in_seconds) < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The etcd database will be full in {{ $value | humanizeDuration }} at the current growth rate"
          description: 'Run "quorate cluster database" to see what uses the space. To free space, see /docs/troubleshooting/full-or-corrupt-database on any replica.'
      - alert: QuorateWritesSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(quorate_write_duration_seconds_bucket[10m]))) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The 99th percentile write latency is {{ $value | humanizeDuration }}"
          description: "The usual cause is a slow disk. Compare disk latency across the replicas, and check for other processes that write to the same disk."
