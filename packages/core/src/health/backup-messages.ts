/** The messages of the health checks about cluster backups and the recovery kit. Part of `message-catalog.ts`. */

import type { KitProblem } from '../cluster-backups/recovery/kit';
import type { ObjectLockStatus } from '../cluster-backups/snapshots/object-lock-status';
import { MISSING_LOCK_REASONS } from '../cluster-backups/snapshots/object-lock-status';
import type { Retention, RetentionTier } from '../cluster-backups/snapshots/retention';
import { formatDuration } from '../text/duration';
import { formatTime } from '../text/format';
import { formatList } from './format-list';
import { formatTimeAgo } from './format-time';
import type { HealthCheck } from './health-check';

type FailureFacts = {
  readonly name: string;
  readonly message: string;
  readonly hint?: string | undefined;
  readonly failuresInRow: number;
  readonly agoMs: number;
};

export type BackupFacts = {
  BACKUP_FAILING: FailureFacts;
  /** `ageMs` is null if there is no verified backup. */
  BACKUP_STALE: { readonly ageMs: number | null; readonly targetAgeMs: number };
  /** `name` is the only replica that has the newest backup. `isAlone` is true if the cluster has no other replica. */
  BACKUP_ON_ONE_DISK: { readonly name: string; readonly isAlone: boolean };
  BACKUP_ON_REMOVED_REPLICAS: { readonly names: readonly string[] };
  /** `kept` is the retention from before the restore, and `desired` is the retention in the restored data. */
  BACKUP_RETENTION_SUSPENDED: { readonly kept: Retention; readonly desired: Retention };
  RECOVERY_KIT_MISSING: Record<string, never>;
  RECOVERY_KIT_OUTDATED: { readonly problem: Exclude<KitProblem, 'never'> };
  BACKUP_OFF_SITE_FAILING: FailureFacts & { readonly place: string };
  BACKUP_LOCK_MISSING: ObjectLockStatus['missing'][number];
  BACKUP_LOCK_NOT_EXTENDED: Pick<ObjectLockStatus, 'place' | 'lockedUntil' | 'error'>;
  BACKUP_LOCK_REDUCED: ObjectLockStatus['reduced'][number];
  BACKUP_PING_FAILING: FailureFacts;
  CONTINUOUS_BACKUP_LAGGING: { readonly place: string; readonly lagMs: number; readonly problem: string | null };
};

export const backupMessages = {
  BACKUP_FAILING: ({ name, message, hint, failuresInRow, agoMs }) => ({
    severity: 'warning',
    title: `Cluster backups are failing on ${name}.`,
    impact:
      'New changes are not backed up until a backup succeeds. Quorate retries automatically, with increasing delays.',
    evidence: `${message}; ${formatFailureCount(failuresInRow)}, most recently ${formatTimeAgo(agoMs)}`,
    remedy: `${hint ?? 'Run "quorate backup status" to see the cause and how to fix it.'} Afterward, run "quorate backup create --replica ${name}" to test the fix.`,
    subject: name,
  }),
  BACKUP_STALE: ({ ageMs, targetAgeMs }) => ({
    severity: 'warning',
    title: ageMs === null ? 'There is no verified cluster backup.' : 'The latest verified cluster backup is too old.',
    impact: 'If all replicas fail, any change that is not in a verified backup may be lost.',
    evidence: `${ageMs === null ? 'no backup has been verified' : `the latest verified backup is ${formatDuration(floorToMinutes(ageMs))} old`}; the target age is ${formatDuration(targetAgeMs)}`,
    remedy:
      'Run "quorate backup status" to check that backups are created and pass verification. Run "quorate backup policy show" to check that the interval is shorter than the target age.',
    subject: null,
  }),
  BACKUP_ON_ONE_DISK: ({ name, isAlone }) => ({
    severity: isAlone ? 'info' : 'warning',
    title: `The latest cluster backups are stored only on the data disk of ${name}.`,
    impact: 'If that disk fails, both the data and its backups will be lost.',
    evidence: `no recent verified copy exists on another replica, on another disk or in an object store`,
    remedy: isAlone
      ? 'Configure an object store or a directory on another disk, with "Edit policy" on the Cluster backups page or with "quorate backup policy set --dir /mnt/backups". Alternatively, add a replica to store copies.'
      : 'Enable copies on the other replicas with "quorate backup policy set --copies yes". If copies are already enabled, run "quorate backup status" to see why they fail.',
    subject: name,
  }),
  BACKUP_ON_REMOVED_REPLICAS: ({ names }) => ({
    severity: 'warning',
    title: 'The latest verified cluster backups are stored only on removed replicas.',
    impact: `${formatList(names)} ${names.length === 1 ? 'is' : 'are'} no longer in the cluster, so the backups stored there are not available for a restore.`,
    evidence: `no current replica has an equally recent verified backup`,
    remedy:
      'Run "quorate backup create". After the new backup is verified, the unavailable backups are removed from the list.',
    subject: null,
  }),
  BACKUP_RETENTION_SUSPENDED: ({ kept, desired }) => ({
    severity: 'warning',
    title: 'Backup pruning is paused until you confirm the retention policy.',
    impact:
      'The restored data contains an older policy that keeps fewer backups. Applying that policy would delete backups that you may still need.',
    evidence: `retention before the restore: ${formatRetention(kept)}; restored retention: ${formatRetention(desired)}`,
    remedy: `To keep the previous retention, run "quorate backup policy set ${formatRetentionFlags(kept)}". To accept the restored retention and delete the extra backups, run "quorate backup policy set ${formatRetentionFlags(desired)}".`,
    subject: null,
  }),
  RECOVERY_KIT_MISSING: () => ({
    severity: 'warning',
    title: 'There is no recovery kit.',
    impact:
      'If all hosts are lost, restoring a backup requires the CA and the cluster key. Backups do not contain these keys.',
    evidence: 'no recovery kit has been created',
    remedy:
      'Create a recovery kit on the Certificates page or with "quorate recovery-kit create". Store it separately from the backups.',
    subject: null,
  }),
  RECOVERY_KIT_OUTDATED: ({ problem }) => ({
    severity: 'warning',
    title: 'The latest recovery kit is out of date.',
    impact:
      problem === 'older-storage'
        ? 'The kit does not contain the key that gives access to the VM disks in the replicated storage.'
        : 'If all hosts are lost, the kit cannot be used to restore new backups.',
    evidence: {
      'older-ca': 'the cluster CA was rotated after the kit was created',
      'older-key': 'the cluster key was rotated after the kit was created',
      'older-storage': 'replicated storage was enabled after the kit was created',
    }[problem],
    remedy:
      'Create a new recovery kit on the Certificates page or with "quorate recovery-kit create". Store it separately from the backups.',
    subject: null,
  }),
  BACKUP_OFF_SITE_FAILING: ({ name, place, message, hint, failuresInRow, agoMs }) => ({
    severity: 'warning',
    title: `${name} cannot upload cluster backups to ${place}.`,
    impact:
      'Backups are still created, but they are stored only on the replicas until uploads work again. Uploads are retried automatically.',
    evidence: `${message}; ${formatFailureCount(failuresInRow)}, most recently ${formatTimeAgo(agoMs)}`,
    remedy: `${hint ?? 'Check the object store and the workers.backup.s3 settings.'} "quorate backup policy show" shows where each setting is defined.`,
    subject: name,
  }),
  BACKUP_LOCK_MISSING: ({ replica, reason }) => ({
    severity: 'warning',
    title: `${replica} does not protect backups with S3 Object Lock.`,
    impact: "Anyone with the bucket's access key, or with root on a replica, can permanently delete the backups.",
    evidence: MISSING_LOCK_REASONS[reason],
    remedy: `Use a bucket with Object Lock, and set workers.backup.object_lock_period in the configuration of ${replica}. To work without locks, set it to 0s.`,
    subject: replica,
  }),
  BACKUP_LOCK_NOT_EXTENDED: ({ place, lockedUntil, error }) => ({
    severity: 'warning',
    title: `The Object Locks in ${place ?? 'the object store'} are not being extended.`,
    impact: 'After its lock ends, an object can be permanently deleted, even if a backup still needs it.',
    evidence: `${lockedUntil === null ? 'some objects may have no lock' : `the first locks end at ${formatTime(lockedUntil)}`}; ${error ?? 'no replica has finished extending them in time'}`,
    remedy:
      'Run "quorate backup status". Check that the replicas can reach the object store, and that the access key can read and set the retention of objects.',
    subject: null,
  }),
  BACKUP_LOCK_REDUCED: ({ replica, place, mode, periodMs }) => ({
    severity: 'warning',
    title: `${replica} has stopped or weakened the Object Locks in ${place}.`,
    impact: 'The existing locks stay until they end. An attacker may be waiting for that time to delete the backups.',
    evidence: `the replica used ${mode} mode and a period of ${formatDuration(periodMs)}, before the object store or the bucket's default retention changed`,
    remedy: `Look for changes of the backup policy in the audit log, and check the bucket's default retention. If the change is intended, delete object-lock.json in the data directory of ${replica}.`,
    subject: replica,
  }),
  BACKUP_PING_FAILING: ({ name, message, failuresInRow, agoMs }) => ({
    severity: 'warning',
    title: `${name} cannot send the backup success ping.`,
    impact: 'Backups are still created, but the monitoring service at ping_url may report them as missing.',
    evidence: `${message}; ${formatFailureCount(failuresInRow)}, most recently ${formatTimeAgo(agoMs)}`,
    remedy: `Check ping_url with "quorate backup policy show", and make sure that ${name} can reach that URL. The ping is retried automatically.`,
    subject: name,
  }),
  CONTINUOUS_BACKUP_LAGGING: ({ place, lagMs, problem }) => ({
    severity: 'warning',
    title: `Continuous backup to ${place} is lagging.`,
    impact:
      'If all replicas fail now, the changes that have not been uploaded will be lost. Continuous backup catches up automatically when it can.',
    evidence: `the last ${formatDuration(Math.round(lagMs / 1_000) * 1_000)} of changes have not been uploaded: ${problem ?? 'changes are written faster than they can be uploaded'}`,
    remedy:
      problem === null
        ? `Check the network bandwidth to ${place}. The upload is slower than the rate of changes.`
        : 'Run "quorate backup status". If uploads fail, fix the workers.backup.s3 settings. If the object store has no backup yet, run "quorate backup create".',
    subject: null,
  }),
} satisfies { [Code in keyof BackupFacts]: (facts: BackupFacts[Code]) => Omit<HealthCheck, 'code'> };

const RETENTION_FLAGS = {
  newest: 'retention',
  hourly: 'keep-hourly',
  daily: 'keep-daily',
  weekly: 'keep-weekly',
  monthly: 'keep-monthly',
} as const satisfies Record<RetentionTier, string>;
const TIERS = Object.keys(RETENTION_FLAGS) as RetentionTier[];

/** Formats a retention policy, for example as "60 latest, 14 daily". */
const formatRetention = (retention: Retention): string =>
  TIERS.filter((tier) => tier === 'newest' || retention[tier] > 0)
    .map((tier) => `${retention[tier]} ${tier === 'newest' ? 'latest' : tier}`)
    .join(', ');
const formatRetentionFlags = (retention: Retention): string =>
  TIERS.map((tier) => `--${RETENTION_FLAGS[tier]} ${retention[tier]}`).join(' ');

/** Rounds a duration down to whole minutes, with a minimum of one minute. */
const floorToMinutes = (ms: number): number => Math.max(1, Math.floor(ms / 60_000)) * 60_000;
const formatFailureCount = (count: number): string => (count === 1 ? 'failed once' : `failed ${count} times in a row`);
