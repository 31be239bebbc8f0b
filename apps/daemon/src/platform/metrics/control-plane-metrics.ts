/** Declares the Prometheus metrics of the control plane, its backups and its jobs. */
import { counter, gauge, histogram } from './declaration';

export const CLUSTER_METRICS = {
  quorate_has_quorum: gauge("Whether the cluster has quorum, according to this replica's etcd member (1 or 0)."),
  quorate_is_leader: gauge('Whether this replica is the etcd leader (1 or 0).'),
  quorate_voters: gauge('Number of voting members in the cluster.'),
  quorate_voters_reachable: gauge('Number of reachable voting members.'),
  quorate_members_slow: gauge('Number of voters and standbys that are up but respond slowly.'),
  quorate_failure_tolerance: gauge(
    'Number of additional voter failures that the cluster can tolerate without losing quorum.',
  ),
  quorate_joins: gauge('Number of replica joins in progress.'),
  quorate_links_down: gauge('Number of Raft links between members that are down in one or both directions.'),
  quorate_lag_entries: gauge('Number of Raft log entries by which this replica lags behind the leader.'),
  quorate_health_checks_failing: gauge('Number of failing health checks, by severity.', ['severity']),
  quorate_health_check_status: gauge('Whether the health check with this code is failing (1) or passing (0).', [
    'code',
  ]),
};

export const DATABASE_METRICS = {
  quorate_write_duration_seconds: histogram('Latency of etcd transactions committed by this replica.'),
  quorate_database_size_bytes: gauge('Size of the etcd database on this replica.'),
  quorate_database_full_in_seconds: gauge(
    'Estimated time until the etcd database reaches its quota, based on the last 24 hours. Absent if the database is not growing.',
  ),
  quorate_database_full: gauge('Whether an etcd NOSPACE alarm is blocking writes (1 or 0).'),
  quorate_database_in_use_bytes: gauge(
    'Size of the data and the old revisions in the etcd database on this replica, without free pages.',
  ),
  quorate_database_user_limit_bytes: gauge("Space in use at which the etcd database rejects users' jobs and keys."),
  quorate_database_budget_bytes: gauge('Space that each kind of data may use in the etcd database.', ['budget']),
  quorate_write_work_seconds: histogram('Duration of rate-limited write requests (work_timer).'),
  quorate_write_refused_total: counter('Total number of write requests rejected with TOO_MANY_UPDATES.'),
  quorate_write_queue_size: gauge(
    'Number of pending write requests on this replica, excluding those from administrators (queue_size).',
  ),
  quorate_write_window_size: gauge('Current limit on pending write requests on this replica (window_size).'),
  quorate_idempotency_bytes: gauge('Estimated size of idempotency records, by kind of key.', ['kind']),
  quorate_idempotency_limit_bytes: gauge(
    'Size of idempotency records at which new job and key-value requests are rejected, by kind of key.',
    ['kind'],
  ),
};

export const CLUSTER_BACKUP_METRICS = {
  quorate_backup_last_success_timestamp_seconds: gauge(
    'Time when this replica last created a cluster backup or confirmed that the latest one is current.',
  ),
  quorate_backup_last_size_bytes: gauge('Size of the last cluster backup created by this replica since it started.'),
  quorate_backup_last_duration_seconds: gauge('Duration of the last cluster backup created by this replica.'),
  quorate_backup_newest_verified_age_seconds: gauge('Age of the latest verified cluster backup.'),
  quorate_backup_newest_off_host_age_seconds: gauge(
    'Age of the latest cluster backup that is verified on at least two replicas or stored in the object store.',
  ),
  quorate_backup_target_age_seconds: gauge(
    'Configured maximum age of the latest verified cluster backup (workers.backup.target_age).',
  ),
  quorate_backup_recovery_kit_current: gauge(
    'Whether the latest recovery kit matches the current CA and cluster key. 0 if the kit is outdated or missing.',
  ),
  quorate_backup_failures_total: counter('Total number of failed cluster backups on this replica.'),
  quorate_backup_off_site_failures_total: counter(
    'Total number of failed attempts by this replica to copy cluster backups to the object store.',
  ),
  quorate_backup_ping_failures_total: counter(
    'Total number of failed requests from this replica to workers.backup.ping_url.',
  ),
};

export const JOB_METRICS = {
  quorate_jobs_enqueued_total: counter('Total number of jobs that were enqueued through this replica.'),
  quorate_jobs_finished_total: counter('Total number of jobs that finished on this replica, by final phase.', [
    'phase',
  ]),
  quorate_job_pickup_seconds: histogram('Time that each ready job waited before it started on this replica.'),
  quorate_job_duration_seconds: histogram('Duration of the final attempt of each job that finished on this replica.'),
  quorate_jobs_running: gauge('Number of jobs currently running on this replica.'),
  quorate_job_backlog_bytes: gauge('Estimated size of the unfinished jobs in the cluster, by queue.', ['queue']),
  quorate_job_history_bytes: gauge('Estimated size of the finished jobs and the job logs in the cluster, by queue.', [
    'queue',
  ]),
  quorate_job_history_oldest_timestamp_seconds: gauge(
    'Time at which the oldest job in the history finished, by queue.',
    ['queue'],
  ),
  quorate_jobs: gauge('Number of jobs in the cluster, by queue and phase.', ['queue', 'phase']),
};
