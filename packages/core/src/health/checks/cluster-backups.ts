// The health checks about cluster backups and the recovery kit.

import type { KitProblem } from '../../cluster-backups/recovery/kit';
import { MISSING_LOCK_REASONS, type ObjectLockStatus } from '../../cluster-backups/snapshots/object-lock-status';
import type { Retention, RetentionTier } from '../../cluster-backups/snapshots/retention';
import { formatDuration } from '../../text/duration';
import { formatTime } from '../../text/format';
import { type BackupHealth, findSoleBackupHolder, findStaleBackup } from '../backup-health';
import { BUTTONS, defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { formatTimeAgo } from '../format-time';
import type { HealthView } from '../health-view';

type FailureFacts = {
  readonly name: string;
  readonly message: string;
  readonly hint?: string | undefined;
  readonly failuresInRow: number;
  readonly agoMs: number;
};

const RETENTION_FLAGS = {
  newest: 'retention',
  hourly: 'keep-hourly',
  daily: 'keep-daily',
  weekly: 'keep-weekly',
  monthly: 'keep-monthly',
} as const satisfies Record<RetentionTier, string>;
const TIERS = Object.keys(RETENTION_FLAGS) as RetentionTier[];

export const clusterBackupChecks = {
  BACKUP_CORRUPT: defineCheck<HealthView['corruptSnapshots'][number]>({
    guide: 'guides/disaster-recovery#verify-a-backup-file',
    example: {
      replica: 'quorate-1',
      name: 'quorate-20260606T031500Z.db',
      check: 'footer',
      detail: 'd',
      hasOther: true,
    },
    find: ({ corruptSnapshots }) => corruptSnapshots,
    describe: ({ replica, name, check, detail, hasOther }) => ({
      severity: 'warning',
      title: `Cluster backup ${name} on ${replica} is corrupt.`,
      impact: hasOther
        ? 'This copy failed a test restore. Another replica has a verified copy.'
        : 'This copy failed a test restore, and no other copy has been verified.',
      evidence: `the check "${check}" failed: ${detail}`,
      remedy:
        `Check the disk of ${replica}, then delete this copy on the Cluster backups page or with "quorate backup delete ${name}". ${hasOther ? '' : 'Create a new backup with "quorate backup create".'}`.trim(),
      subject: replica,
    }),
  }),
  BACKUP_FAILING: defineCheck<FailureFacts>({
    guide: 'guides/cluster-backups#troubleshooting',
    button: BUTTONS.clusterBackups,
    example: { name: 'quorate-1', message: 'm', failuresInRow: 1, agoMs: 1 },
    find: ({ backups, nowMs }) => backups.failing.map((failure) => withAge(failure, nowMs)),
    describe: ({ name, message, hint, failuresInRow, agoMs }) => ({
      severity: 'warning',
      title: `Cluster backups are failing on ${name}.`,
      impact:
        'New changes are not backed up until a backup succeeds. Quorate retries automatically, with increasing delays.',
      evidence: `${message}; ${formatFailureCount(failuresInRow)}, most recently ${formatTimeAgo(agoMs)}`,
      remedy: `${hint ?? 'Run "quorate backup status" to see the cause and how to fix it.'} Afterward, run "quorate backup create --replica ${name}" to test the fix.`,
      subject: name,
    }),
  }),
  /** `ageMs` is null if there is no verified backup. */
  BACKUP_STALE: defineCheck<{ readonly ageMs: number | null; readonly targetAgeMs: number }>({
    guide: 'guides/cluster-backups#troubleshooting',
    button: BUTTONS.clusterBackups,
    example: { ageMs: null, targetAgeMs: 1 },
    find: ({ backups, nowMs }) => {
      const stale = findStaleBackup(backups, nowMs);
      return stale ? [stale] : [];
    },
    describe: ({ ageMs, targetAgeMs }) => ({
      severity: 'warning',
      title: ageMs === null ? 'There is no verified cluster backup.' : 'The latest verified cluster backup is too old.',
      impact: 'If all replicas fail, any change that is not in a verified backup may be lost.',
      evidence: `${ageMs === null ? 'no backup has been verified' : `the latest verified backup is ${formatDuration(floorToMinutes(ageMs))} old`}; the target age is ${formatDuration(targetAgeMs)}`,
      remedy:
        'Run "quorate backup status" to check that backups are created and pass verification. Run "quorate backup policy show" to check that the interval is shorter than the target age.',
    }),
  }),
  /** `name` is the only replica that has the newest backup. `isAlone` is true if the cluster has no other replica. */
  BACKUP_ON_ONE_DISK: defineCheck<{ readonly name: string; readonly isAlone: boolean }>({
    guide: 'guides/cluster-backups#troubleshooting',
    button: { label: 'Edit backup policy', href: '/backups?policy=edit' },
    example: { name: 'quorate-1', isAlone: true },
    find: ({ backups, members, nowMs }) => {
      const name = findSoleBackupHolder(backups, nowMs);
      return name === null ? [] : [{ name, isAlone: members.length <= 1 }];
    },
    describe: ({ name, isAlone }) => ({
      severity: isAlone ? 'info' : 'warning',
      title: `The latest cluster backups are stored only on the data disk of ${name}.`,
      impact: 'If that disk fails, both the data and its backups will be lost.',
      evidence: `no recent verified copy exists on another replica, on another disk or in an object store`,
      remedy: isAlone
        ? 'Configure an object store or a directory on another disk, with "Edit policy" on the Cluster backups page or with "quorate backup policy set --dir /mnt/backups". Alternatively, add a replica to store copies.'
        : 'Enable copies on the other replicas with "quorate backup policy set --copies yes". If copies are already enabled, run "quorate backup status" to see why they fail.',
      subject: name,
    }),
  }),
  BACKUP_ON_REMOVED_REPLICAS: defineCheck<{ readonly names: readonly string[] }>({
    guide: 'guides/cluster-backups#troubleshooting',
    button: BUTTONS.clusterBackups,
    example: { names: ['quorate-9'] },
    find: ({ backups: { gone: names } }) => (names.length > 0 ? [{ names }] : []),
    describe: ({ names }) => ({
      severity: 'warning',
      title: 'The latest verified cluster backups are stored only on removed replicas.',
      impact: `${formatList(names)} ${names.length === 1 ? 'is' : 'are'} no longer in the cluster, so the backups stored there are not available for a restore.`,
      evidence: `no current replica has an equally recent verified backup`,
      remedy:
        'Run "quorate backup create". After the new backup is verified, the unavailable backups are removed from the list.',
    }),
  }),
  /** `kept` is the retention from before the restore, and `desired` is the retention in the restored data. */
  BACKUP_RETENTION_SUSPENDED: defineCheck<{ readonly kept: Retention; readonly desired: Retention }>({
    guide: 'guides/cluster-backups#retention-after-a-restore',
    button: { label: 'Review retention', href: '/backups' },
    example: {
      kept: { newest: 60, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
      desired: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    },
    find: ({ backups: { heldRetention } }) => (heldRetention ? [heldRetention] : []),
    describe: ({ kept, desired }) => ({
      severity: 'warning',
      title: 'Backup pruning is paused until you confirm the retention policy.',
      impact:
        'The restored data contains an older policy that keeps fewer backups. Applying that policy would delete backups that you may still need.',
      evidence: `retention before the restore: ${formatRetention(kept)}; restored retention: ${formatRetention(desired)}`,
      remedy: `To keep the previous retention, run "quorate backup policy set ${formatRetentionFlags(kept)}". To accept the restored retention and delete the extra backups, run "quorate backup policy set ${formatRetentionFlags(desired)}".`,
    }),
  }),
  RECOVERY_KIT_MISSING: defineCheck<Record<string, never>>({
    guide: 'guides/off-site-backups#create-a-recovery-kit',
    button: { label: 'Create recovery kit', href: '/certificates?kit=new' },
    example: {},
    find: ({ backups }) => (needsKit(backups) && backups.kit === 'never' ? [{}] : []),
    describe: () => ({
      severity: 'warning',
      title: 'There is no recovery kit.',
      impact:
        'If all hosts are lost, restoring a backup requires the CA and the cluster key. Backups do not contain these keys.',
      evidence: 'no recovery kit has been created',
      remedy:
        'Create a recovery kit on the Certificates page or with "quorate recovery-kit create". Store it separately from the backups.',
    }),
  }),
  RECOVERY_KIT_OUTDATED: defineCheck<{ readonly problem: Exclude<KitProblem, 'never'> }>({
    guide: 'guides/off-site-backups#create-a-recovery-kit',
    button: { label: 'Create recovery kit', href: '/certificates?kit=new' },
    example: { problem: 'older-ca' },
    find: ({ backups }) =>
      needsKit(backups) && backups.kit && backups.kit !== 'never' ? [{ problem: backups.kit }] : [],
    describe: ({ problem }) => ({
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
    }),
  }),
  BACKUP_OFF_SITE_FAILING: defineCheck<FailureFacts & { readonly place: string }>({
    guide: 'guides/off-site-backups#upload-backups-to-an-object-store',
    example: { name: 'quorate-1', place: 's3:b', message: 'm', failuresInRow: 1, agoMs: 1 },
    find: ({ backups, nowMs }) =>
      backups.following.filter(({ kind }) => kind === 'off-site').map((failure) => withAge(failure, nowMs)),
    describe: ({ name, place, message, hint, failuresInRow, agoMs }) => ({
      severity: 'warning',
      title: `${name} cannot upload cluster backups to ${place}.`,
      impact:
        'Backups are still created, but they are stored only on the replicas until uploads work again. Uploads are retried automatically.',
      evidence: `${message}; ${formatFailureCount(failuresInRow)}, most recently ${formatTimeAgo(agoMs)}`,
      remedy: `${hint ?? 'Check the object store and the workers.backup.s3 settings.'} "quorate backup policy show" shows where each setting is defined.`,
      subject: name,
    }),
  }),
  BACKUP_LOCK_MISSING: defineCheck<ObjectLockStatus['missing'][number]>({
    guide: 'guides/backup-protection#monitor-the-locks',
    example: { replica: 'quorate-1', reason: 'not-enabled' },
    find: ({ backups }) => backups.objectLock?.missing ?? [],
    describe: ({ replica, reason }) => ({
      severity: 'warning',
      title: `${replica} does not protect backups with S3 Object Lock.`,
      impact: "Anyone with the bucket's access key, or with root on a replica, can permanently delete the backups.",
      evidence: MISSING_LOCK_REASONS[reason],
      remedy: `Use a bucket with Object Lock, and set workers.backup.object_lock_period in the configuration of ${replica}. To work without locks, set it to 0s.`,
      subject: replica,
    }),
  }),
  BACKUP_LOCK_NOT_EXTENDED: defineCheck<Pick<ObjectLockStatus, 'place' | 'lockedUntil' | 'error'>>({
    guide: 'guides/backup-protection#monitor-the-locks',
    example: { place: 's3:b', lockedUntil: '2026-11-21T00:00:00.000Z', error: null },
    find: ({ backups: { objectLock: lock } }) => (lock && (lock.isBehind || lock.error !== null) ? [lock] : []),
    describe: ({ place, lockedUntil, error }) => ({
      severity: 'warning',
      title: `The Object Locks in ${place ?? 'the object store'} are not being extended.`,
      impact: 'After its lock ends, an object can be permanently deleted, even if a backup still needs it.',
      evidence: `${lockedUntil === null ? 'some objects may have no lock' : `the first locks end at ${formatTime(lockedUntil)}`}; ${error ?? 'no replica has finished extending them in time'}`,
      remedy:
        'Run "quorate backup status". Check that the replicas can reach the object store, and that the access key can read and set the retention of objects.',
    }),
  }),
  BACKUP_LOCK_REDUCED: defineCheck<ObjectLockStatus['reduced'][number]>({
    guide: 'guides/backup-protection#monitor-the-locks',
    example: { replica: 'quorate-1', place: 's3:b', mode: 'compliance', periodMs: 30 * 86_400_000 },
    find: ({ backups }) => backups.objectLock?.reduced ?? [],
    describe: ({ replica, place, mode, periodMs }) => ({
      severity: 'warning',
      title: `${replica} has stopped or weakened the Object Locks in ${place}.`,
      impact: 'The existing locks stay until they end. An attacker may be waiting for that time to delete the backups.',
      evidence: `the replica used ${mode} mode and a period of ${formatDuration(periodMs)}, before the object store or the bucket's default retention changed`,
      remedy: `Look for changes of the backup policy in the audit log, and check the bucket's default retention. If the change is intended, delete object-lock.json in the data directory of ${replica}.`,
      subject: replica,
    }),
  }),
  BACKUP_PING_FAILING: defineCheck<FailureFacts>({
    guide: 'guides/cluster-backups#send-a-heartbeat-after-each-backup',
    example: { name: 'quorate-1', message: 'm', failuresInRow: 2, agoMs: 1 },
    find: ({ backups, nowMs }) =>
      backups.following.filter(({ kind }) => kind === 'ping').map((failure) => withAge(failure, nowMs)),
    describe: ({ name, message, failuresInRow, agoMs }) => ({
      severity: 'warning',
      title: `${name} cannot send the backup success ping.`,
      impact: 'Backups are still created, but the monitoring service at ping_url may report them as missing.',
      evidence: `${message}; ${formatFailureCount(failuresInRow)}, most recently ${formatTimeAgo(agoMs)}`,
      remedy: `Check ping_url with "quorate backup policy show", and make sure that ${name} can reach that URL. The ping is retried automatically.`,
      subject: name,
    }),
  }),
  CONTINUOUS_BACKUP_LAGGING: defineCheck<{
    readonly place: string;
    readonly lagMs: number;
    readonly problem: string | null;
  }>({
    guide: 'guides/off-site-backups#troubleshoot-continuous-backup',
    example: { place: 's3:b', lagMs: 60_000, problem: 'm' },
    find: ({ backups: { continuous } }) => (continuous?.isBehind ? [continuous] : []),
    describe: ({ place, lagMs, problem }) => ({
      severity: 'warning',
      title: `Continuous backup to ${place} is lagging.`,
      impact:
        'If all replicas fail now, the changes that have not been uploaded will be lost. Continuous backup catches up automatically when it can.',
      evidence: `the last ${formatDuration(Math.round(lagMs / 1_000) * 1_000)} of changes have not been uploaded: ${problem ?? 'changes are written faster than they can be uploaded'}`,
      remedy:
        problem === null
          ? `Check the network bandwidth to ${place}. The upload is slower than the rate of changes.`
          : 'Run "quorate backup status". If uploads fail, fix the workers.backup.s3 settings. If the object store has no backup yet, run "quorate backup create".',
    }),
  }),
};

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

const needsKit = ({ targetAgeMs, hasBucket }: BackupHealth): boolean => targetAgeMs !== null || hasBucket === true;

const withAge = <T extends { readonly atMs: number }>(failure: T, nowMs: number) => ({
  ...failure,
  agoMs: Math.max(0, nowMs - failure.atMs),
});
