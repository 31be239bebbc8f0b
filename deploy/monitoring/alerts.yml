# Alerts of Quorate for Prometheus: rule_files: [quorate-alerts.yml]. Every replica tells of itself, so they look at all of them together.
groups:
  - name: quorate
    rules:
      - alert: QuorateReplicaDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: 'Is the host up, and quorated running there? "systemctl status quorated" says what it waits for.'
      - alert: QuorateNoQuorum
        expr: max(quorate_has_quorum) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Nothing can be written: a majority of voters is down"
          description: "Start the replicas that are down. Remove no member and delete no data. Are they gone for good: /docs/troubleshooting/lost-quorum on any replica."
      - alert: QuorateNoTolerance
        expr: max(quorate_failure_tolerance) == 0 and max(quorate_voters) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The next failure stops all writes"
          description: '"quorate cluster status" names the voters that are down.'
      - alert: QuorateCondition
        expr: max(quorate_health_checks_failing{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} critical findings"
          description: '"quorate cluster status", or the page of any replica, says what holds, why it matters and what to do.'
      - alert: QuorateBackupStale
        expr: min(quorate_backup_newest_verified_age_seconds) > max(quorate_backup_target_age_seconds) or absent(quorate_backup_newest_verified_age_seconds)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "There is no verified backup that is new enough"
          description: '"quorate backup status" says whether none was taken, or none was proven.'
      - alert: QuorateDatabaseFilling
        expr: min(quorate_database_full_in_seconds) < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The database is full in {{ $value | humanizeDuration }} if it goes on like this"
          description: "/docs/troubleshooting/full-or-corrupt-database on any replica says what takes the room and how to get it back."
      - alert: QuorateWritesSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(quorate_write_duration_seconds_bucket[10m]))) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "One write in a hundred takes {{ $value | humanizeDuration }}"
          description: "Mostly a slow disk: compare the replicas, and what else writes to it."
