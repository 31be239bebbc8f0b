/** Evaluates the overall health of cluster backups for the banner on the Backups page. */

import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { stepsOf } from '@quorate/core/steps/advice';
import type { Step } from '@quorate/core/steps/step-schema';
import { formatList, formatSpan } from '../../lib/format';
import type { Tone } from '../../ui/tone';

/**
 * The health of the backups. The kind `stale` means that the latest verified backup exceeds the target age, and
 * `unverified` means that no backup is verified yet.
 */
export type BackupVerdict = {
  readonly kind: 'off' | 'failing' | 'stale' | 'unverified' | 'healthy';
  readonly tone: Tone;
  readonly title: string;
  /** The explanation and the recommended action. */
  readonly sentences: readonly string[];
  readonly steps?: readonly Step[];
};

type Replica = BackupStatus['replicas'][number];

type ListedBackup = Pick<Snapshot, 'state' | 'isFromEarlierGeneration'>;

const RESTORED_VERDICT: BackupVerdict = {
  kind: 'unverified',
  tone: 'warning',
  title: 'No verified cluster backup since the restore',
  sentences: [
    'The verified backups are from before the latest restore or recovery. You can restore them, but they lack all later changes. Create a backup now, or wait for the next scheduled backup.',
  ],
};

/**
 * Returns the first verdict that applies: disabled, failing, never verified, older than the target age, or healthy.
 *
 * @param backups - The listed backups. `status` ignores those from before the latest restore.
 */
export const getBackupVerdict = (status: BackupStatus, backups: readonly ListedBackup[] = []): BackupVerdict => {
  const hasEarlier = backups.some((backup) => backup.isFromEarlierGeneration && backup.state === 'verified');
  const enabled = status.replicas.filter((replica) => replica.enabled);
  if (enabled.length === 0) return disabledVerdict(status, hasEarlier);
  const isStale =
    status.targetAgeMs !== null &&
    status.newestVerifiedAgeMs !== null &&
    status.newestVerifiedAgeMs > status.targetAgeMs;
  const failing = enabled.filter(({ lastFailure }) => lastFailure !== null);
  if (failing.length > 0)
    return failingVerdict(failing, { isStale, isUnverified: status.newestVerifiedAgeMs === null });
  if (status.newestVerifiedAgeMs === null) return hasEarlier ? RESTORED_VERDICT : unverifiedVerdict(enabled);
  if (isStale) return staleVerdict(status);
  return { kind: 'healthy', tone: 'ok', title: 'Backups are verified', sentences: [] };
};

const disabledVerdict = ({ newestVerifiedAgeMs, replicas }: BackupStatus, hasEarlier: boolean): BackupVerdict => ({
  kind: 'off',
  tone: 'warning',
  title: 'Scheduled cluster backups are disabled',
  sentences: [
    replicas.length < 2 ? 'The host does not create backups automatically.' : 'No host creates backups automatically.',
    newestVerifiedAgeMs === null
      ? `There is no verified backup ${hasEarlier ? 'since the restore' : 'to restore if the cluster data is lost'}.`
      : `The latest verified cluster backup is ${formatSpan(newestVerifiedAgeMs)} old.`,
  ],
});

const failingVerdict = (
  failing: readonly Replica[],
  { isStale, isUnverified }: { readonly isStale: boolean; readonly isUnverified: boolean },
): BackupVerdict => ({
  kind: 'failing',
  tone: isStale || isUnverified ? 'critical' : 'warning',
  title: `Cluster backups are failing on ${formatList(failing.map(({ replica }) => replica))}`,
  ...stepsOf(...failing.map(({ lastFailure }) => lastFailure)),
  sentences: [
    ...failing.map(
      ({ replica, lastFailure }) =>
        `${replica}: ${lastFailure?.message ?? ''}${lastFailure?.hint ? `. ${lastFailure.hint}` : ''}`,
    ),
    ...(isUnverified
      ? ['There is no verified backup of the current data.']
      : isStale
        ? ['The latest verified cluster backup is older than the target age in the backup policy.']
        : []),
    'Failed backups are retried automatically. After you fix the cause, create a backup to test the fix.',
  ],
});

const unverifiedVerdict = (enabled: readonly Replica[]): BackupVerdict => ({
  kind: 'unverified',
  tone: enabled.some(({ lastSuccessAt }) => lastSuccessAt !== null) ? 'warning' : 'info',
  title: 'No verified cluster backup yet',
  sentences: enabled.some(({ lastSuccessAt }) => lastSuccessAt !== null)
    ? [
        'Backups exist, but none has passed a test restore. Open a backup below and click Verify to see the result of each check.',
      ]
    : ['The first scheduled backup has not run yet. Create a backup now to confirm that backups work.'],
});

const staleVerdict = ({ newestVerifiedAgeMs, targetAgeMs }: BackupStatus): BackupVerdict => ({
  kind: 'stale',
  tone: 'critical',
  title: `The latest verified cluster backup is ${formatSpan(newestVerifiedAgeMs ?? 0)} old`,
  sentences: [
    `The target age in the backup policy is ${formatSpan(targetAgeMs ?? 0)}.`,
    'Create a backup now. If backups are created but not verified, review the failed checks below.',
  ],
});
