// The health checks about cluster backups and the recovery kit.

import type { LifecycleProblem } from '../../cluster-backups/snapshots/bucket-lifecycle';
import { MISSING_LOCK_REASONS, type ObjectLockStatus } from '../../cluster-backups/snapshots/object-lock-status';
import type { Retention, RetentionTier } from '../../cluster-backups/snapshots/retention';
import type { KitProblem } from '../../cluster-restore/recovery/kit';
import { advice, step, type Wording } from '../../steps/advice';
import { formatDuration } from '../../text/duration';
import { formatTime } from '../../text/format';
import { findSoleBackupHolder, findStaleBackup } from '../backup-health';
import { defineCheck } from '../declaration';
import { describeFirst, formatList } from '../format-list';
import { formatTimeAgo } from '../format-time';
import type { HealthView } from '../health-view';
import { OBJECT_STORE, toPart, toSymptom } from '../parts';

type LockFacts = Pick<ObjectLockStatus, 'missing' | 'reduced' | 'isBehind' | 'lockedUntil' | 'error'>;

const CLUSTER_BACKUPS = toPart('destination', 'cluster backups');

const LIFECYCLE_PROBLEMS = {
  expires: {
    severity: 'critical',
    title: 'A lifecycle rule of the bucket deletes backup data.',
    impact: 'New backups reuse old objects, so the rule also destroys the latest backups.',
    evidence: 'a rule expires current versions',
    remedy: 'Remove the expiration from the rule. Then check each backup repository.',
  },
  archives: {
    severity: 'warning',
    title: 'The bucket moves backup data to an archive storage class.',
    impact: 'New backups reuse old objects, and Quorate cannot read an archived object.',
    evidence: 'a rule or an object has the storage class GLACIER or DEEP_ARCHIVE',
    remedy: 'Remove the transition from the rule. Restore the archived objects, and copy them to another class.',
  },
  'keeps-versions': {
    severity: 'warning',
    title: 'Deleted backups free no space in the bucket.',
    impact: 'The bucket keeps the data as old versions, so its size and its cost keep growing.',
    evidence: 'the bucket is versioned, and no lifecycle rule removes old versions',
    remedy: 'Add a lifecycle rule with NoncurrentVersionExpiration.',
  },
} as const satisfies Record<LifecycleProblem, object>;

type FailureFacts = {
  readonly name: string;
  readonly message: string;
  readonly hint?: Wording | undefined;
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
        ? 'This copy failed a test restore. Another host has a verified copy.'
        : 'This copy failed a test restore, and no other copy has been verified.',
      evidence: `the check "${check}" failed: ${detail}`,
      remedy: advice`Check the disk of ${replica}, then delete this copy with ${step('delete-cluster-backup', name)}.${hasOther ? '' : advice` Create a new backup with ${step('back-up-cluster')}.`}`,
      subject: replica,
    }),
  }),
  /** The replicas share one policy, so those with the same error code have one cause. The details are those of `name`. */
  BACKUP_FAILING: defineCheck<FailureFacts & { readonly others: readonly string[] }>({
    guide: 'guides/cluster-backups#troubleshooting',
    action: 'show-cluster-backups',
    example: { name: 'quorate-1', others: [], message: 'm', failuresInRow: 1, agoMs: 1 },
    find: ({ backups: { failing }, nowMs }) =>
      failing.flatMap((failure) => {
        const [first, ...others] = failing.filter(({ code }) => code === failure.code);
        return failure === first ? [{ ...withAge(failure, nowMs), others: others.map(({ name }) => name) }] : [];
      }),
    about: ({ subject }) => ({
      part: CLUSTER_BACKUPS,
      needs: [toPart('quorum'), ...(subject ? [toPart('replica', subject), toPart('disk-space', subject)] : [])],
    }),
    describe: ({ name, others, hint, ...failure }) => ({
      severity: 'warning',
      title: `Cluster backups are failing on ${formatList([name, ...others])}.`,
      impact:
        'New changes are not backed up until a backup succeeds. Quorate retries automatically, with increasing delays.',
      evidence: `${others.length === 0 ? '' : `${name}: `}${describeFailure(failure)}`,
      remedy: advice`${hint ?? advice`Run ${step('show-cluster-backups')} to see the cause and how to fix it.`} Afterward, run ${step('back-up-cluster', null, `--replica ${name}`)} to test the fix.`,
      subject: others.length === 0 ? name : null,
    }),
  }),
  /** `age` is null if the backups would be recent enough. `gone` names the removed replicas that have newer ones. */
  BACKUP_STALE: defineCheck<{ readonly age: ReturnType<typeof findStaleBackup>; readonly gone: readonly string[] }>({
    guide: 'guides/cluster-backups#troubleshooting',
    action: 'show-cluster-backups',
    example: { age: { ageMs: null, targetAgeMs: 43_200_000 }, gone: [] },
    find: ({ backups, nowMs }) => {
      const age = findStaleBackup(backups, nowMs);
      return age !== null || backups.gone.length > 0 ? [{ age, gone: backups.gone }] : [];
    },
    about: () => toSymptom('latest-backup', null, CLUSTER_BACKUPS, OBJECT_STORE, toPart('quorum')),
    describe: ({ age, gone }) => ({
      severity: 'warning',
      title: `No ${age?.ageMs === null ? '' : 'recent '}verified cluster backup is available.`,
      impact: 'If all control plane hosts fail, any change that is not in a verified backup may be lost.',
      evidence:
        age === null
          ? `the latest verified backups are stored only on removed hosts: ${formatList(gone)}`
          : `${age.ageMs === null ? 'no backup has been verified' : `the latest verified backup is ${formatDuration(floorToMinutes(age.ageMs))} old`}; the target age is ${formatDuration(age.targetAgeMs)}`,
      remedy: advice`Run ${step('back-up-cluster')}. If the problem returns, check with ${step('show-cluster-backups')} that backups pass verification, and with ${step('show-cluster-backup-policy')} that the interval is shorter than the target age.`,
    }),
  }),
  /** `name` is the only replica that has the newest backup. `isAlone` is true if the cluster has no other replica. */
  BACKUP_ON_ONE_DISK: defineCheck<{ readonly name: string; readonly isAlone: boolean }>({
    guide: 'guides/cluster-backups#troubleshooting',
    action: 'edit-cluster-backup-policy',
    example: { name: 'quorate-1', isAlone: true },
    find: ({ backups, members, nowMs }) => {
      const name = findSoleBackupHolder(backups, nowMs);
      return name === null ? [] : [{ name, isAlone: members.length <= 1 }];
    },
    describe: ({ name, isAlone }) => ({
      severity: 'info',
      title: `The latest cluster backups are stored only on the system disk of ${name}.`,
      impact: 'If that disk fails, both the data and its backups will be lost.',
      evidence: `no recent verified copy exists on another host, on another disk or in an object store`,
      remedy: isAlone
        ? advice`Configure an object store or a directory on another disk, with ${step('edit-cluster-backup-policy', null, '--dir /mnt/backups')}. Alternatively, add a host to store copies.`
        : advice`Enable copies on the other hosts with ${step('edit-cluster-backup-policy', null, '--copies yes')}. If copies are already enabled, run ${step('show-cluster-backups')} to see why they fail.`,
      subject: name,
    }),
  }),
  /** `kept` is the retention from before the restore, and `desired` is the retention in the restored data. */
  BACKUP_RETENTION_SUSPENDED: defineCheck<{ readonly kept: Retention; readonly desired: Retention }>({
    guide: 'guides/cluster-backups#retention-after-a-restore',
    action: 'show-cluster-backup-policy',
    example: {
      kept: { newest: 60, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
      desired: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    },
    find: ({ backups: { heldRetention } }) => (heldRetention ? [heldRetention] : []),
    describe: ({ kept, desired }) => ({
      severity: 'info',
      title: 'Backup pruning is paused until you confirm the retention policy.',
      impact:
        'The restored data contains an older policy that keeps fewer backups. Applying that policy would delete backups that you may still need.',
      evidence: `retention before the restore: ${formatRetention(kept)}; restored retention: ${formatRetention(desired)}`,
      remedy: advice`To keep the previous retention, run ${step('edit-cluster-backup-policy', null, formatRetentionFlags(kept))}. To accept the restored retention and delete the extra backups, run ${step('edit-cluster-backup-policy', null, formatRetentionFlags(desired))}.`,
    }),
  }),
  /** `isOffSiteLost` is true if no kit can restore the backups in the object store or in a shared pool. */
  RECOVERY_KIT_MISSING: defineCheck<{ readonly problem: KitProblem; readonly isOffSiteLost: boolean }>({
    guide: 'guides/off-site-backups#create-a-recovery-kit',
    action: 'create-recovery-kit',
    example: { problem: 'never', isOffSiteLost: true },
    find: ({ backups: { kit, targetAgeMs, hasBucket = false, hasSharedRepository = false } }) => {
      const isOffSite = hasBucket || hasSharedRepository;
      if (kit === null || (targetAgeMs === null && !isOffSite)) return [];
      return [{ problem: kit, isOffSiteLost: isOffSite && kit !== 'older-storage' }];
    },
    describe: ({ problem, isOffSiteLost }) => ({
      severity: isOffSiteLost ? 'warning' : 'info',
      title: `${problem === 'never' ? 'There is no recovery kit' : 'The latest recovery kit is out of date'}${isOffSiteLost ? ', so off-site backups cannot be restored on new hosts' : ''}.`,
      impact:
        problem === 'older-storage'
          ? 'The kit does not contain the key that gives access to the VM disks in the replicated storage.'
          : 'If all hosts are lost, restoring a backup requires the current CA and cluster key. Backups do not contain these keys.',
      evidence: {
        never: 'no recovery kit has been created',
        'older-ca': 'the cluster CA was rotated after the kit was created',
        'older-key': 'the cluster key was rotated after the kit was created',
        'older-storage': 'replicated storage got its key after the kit was created',
      }[problem],
      remedy: advice`Create a recovery kit with ${step('create-recovery-kit')}. Store it separately from the backups.`,
    }),
  }),
  /** `name` is null for the continuous backup. */
  BACKUP_OFF_SITE_FAILING: defineCheck<{
    readonly name: string | null;
    readonly place: string;
    readonly reason: string;
    readonly hint?: Wording | undefined;
  }>({
    guide: 'guides/off-site-backups#upload-backups-to-an-object-store',
    action: 'show-cluster-backups',
    example: { name: 'quorate-1', place: 's3:backups', reason: 'the bucket does not exist' },
    find: ({ backups: { following, continuous }, nowMs }) => {
      const uploads = following
        .filter(({ kind }) => kind === 'off-site')
        .map((failure) => ({ ...failure, reason: describeFailure(withAge(failure, nowMs)) }));
      if (!continuous?.isBehind) return uploads;
      const { place, lagMs, problem } = continuous;
      const reason = `the last ${formatDuration(Math.round(lagMs / 1_000) * 1_000)} of changes have not been uploaded: ${problem ?? 'changes are written faster than they can be uploaded'}`;
      const hint =
        problem === null
          ? `Check the network bandwidth to ${place}.`
          : advice`Run ${step('show-cluster-backups')}. If the object store has no backup yet, run ${step('back-up-cluster')}.`;
      return [...uploads, { name: null, place, reason, hint }];
    },
    about: ({ subject }) => ({ part: OBJECT_STORE, needs: [toPart('quorum'), toPart('network', subject)] }),
    describe: ({ name, place, reason, hint }) => ({
      severity: 'warning',
      title:
        name === null
          ? `Continuous backup to ${place} is lagging.`
          : `${name} cannot upload cluster backups to ${place}.`,
      impact:
        'If all control plane hosts fail now, the changes that have not been uploaded will be lost. Uploads are retried automatically.',
      evidence: reason,
      remedy: advice`${hint ?? 'Check the object store and the workers.backup.s3 settings.'} ${step('show-cluster-backup-policy')} shows where each setting is defined.`,
      subject: name,
    }),
  }),
  BACKUP_BUCKET_LIFECYCLE: defineCheck<{ readonly problem: LifecycleProblem }>({
    guide: 'guides/backup-protection#lifecycle-rule',
    action: 'show-cluster-backups',
    example: { problem: 'keeps-versions' },
    find: ({ backups: { lifecycleProblems = [] } }) => lifecycleProblems.slice(0, 1).map((problem) => ({ problem })),
    describe: ({ problem }) => LIFECYCLE_PROBLEMS[problem],
  }),
  BACKUP_LOCK_FAILING: defineCheck<LockFacts>({
    guide: 'guides/backup-protection#monitor-the-locks',
    action: 'show-cluster-backups',
    example: {
      missing: [{ replica: 'quorate-1', reason: 'not-enabled' }],
      reduced: [],
      isBehind: false,
      lockedUntil: null,
      error: null,
    },
    find: ({ backups: { objectLock } }) => (objectLock && listLockProblems(objectLock).length > 0 ? [objectLock] : []),
    about: () => toSymptom('object-lock', null, OBJECT_STORE),
    describe: (status) => {
      const problems = listLockProblems(status);
      return {
        severity: 'warning',
        title:
          status.reduced.length > 0
            ? 'The S3 Object Locks of the backups were stopped or weakened.'
            : 'S3 Object Lock does not fully protect the backups.',
        impact:
          "Anyone with the bucket's access key, or with root on a control plane host, can permanently delete a backup that has no lock, or whose lock has ended.",
        evidence: describeFirst(problems, ({ evidence }) => evidence),
        remedy: [...new Set(problems.map(({ remedy }) => remedy))].join(' '),
      };
    },
  }),
  BACKUP_PING_FAILING: defineCheck<FailureFacts>({
    guide: 'guides/cluster-backups#send-a-heartbeat-after-each-backup',
    example: { name: 'quorate-1', message: 'm', failuresInRow: 2, agoMs: 1 },
    find: ({ backups, nowMs }) =>
      backups.following.filter(({ kind }) => kind === 'ping').map((failure) => withAge(failure, nowMs)),
    describe: ({ name, ...failure }) => ({
      severity: 'warning',
      title: `${name} cannot send the backup success ping.`,
      impact: 'Backups are still created, but the monitoring service at ping_url may report them as missing.',
      evidence: describeFailure(failure),
      remedy: advice`Check ping_url with ${step('show-cluster-backup-policy')}, and make sure that ${name} can reach that URL. The ping is retried automatically.`,
      subject: name,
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

const describeFailure = ({ message, failuresInRow, agoMs }: Omit<FailureFacts, 'name'>): string =>
  `${message}; failed ${failuresInRow === 1 ? 'once' : `${failuresInRow} times in a row`}, most recently ${formatTimeAgo(agoMs)}`;

const withAge = <T extends { readonly atMs: number }>(failure: T, nowMs: number) => ({
  ...failure,
  agoMs: Math.max(0, nowMs - failure.atMs),
});

const listLockProblems = ({ missing, reduced, isBehind, lockedUntil, error }: LockFacts) => {
  const notExtended = {
    evidence: `the locks are not being extended (${error ?? 'no host has finished in time'}), and ${lockedUntil === null ? 'some objects may have no lock' : `the first ones end at ${formatTime(lockedUntil)}`}`,
    remedy:
      'Check that the hosts can reach the object store, and that the access key can read and set the retention of objects.',
  };
  return [
    ...reduced.map(({ replica, place, mode, periodMs }) => ({
      evidence: `${replica} no longer uses ${mode} mode and a period of ${formatDuration(periodMs)} in ${place}`,
      remedy:
        "An attacker may be waiting for the locks to end. Look for changes of the backup policy in the audit log, and check the bucket's default retention. If the change is intended, delete object-lock.json in the data directory of each control plane host.",
    })),
    ...missing.map(({ replica, reason }) => ({
      evidence: `${replica}: ${MISSING_LOCK_REASONS[reason]}`,
      remedy:
        'Use a bucket with Object Lock, and set workers.backup.object_lock_period on each control plane host. To work without locks, set it to 0s.',
    })),
    ...(isBehind || error !== null ? [notExtended] : []),
  ];
};
