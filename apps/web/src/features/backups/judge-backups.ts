/** What is to be said about the backups as a whole: whether one could restore now, and what to do when not. Pure. */
import type { BackupStatus } from '@quorate/core/api/backups';
import { formatList, formatPlural, formatSpan } from '../../lib/format';
import type { Tone } from '../../ui/tone';

export type BackupVerdict = {
  readonly kind: 'off' | 'failing' | 'stale' | 'unproven' | 'fine';
  readonly tone: Tone;
  readonly title: string;
  /** Why, and what to do. */
  readonly sentences: readonly string[];
};

type Replica = BackupStatus['replicas'][number];

/** The worst of what is true: off, failing, older than promised, never proven, or fine. */
export const judgeBackups = (status: BackupStatus): BackupVerdict => {
  const enabled = status.replicas.filter((replica) => replica.enabled);
  if (enabled.length === 0) return off(status);
  const isStale = status.targetAgeMs !== null && status.newestVerifiedAgeMs !== null && status.newestVerifiedAgeMs > status.targetAgeMs;
  const failing = enabled.filter(({ lastFailure }) => lastFailure !== null);
  if (failing.length > 0) return failingVerdict(failing, { isStale, isUnproven: status.newestVerifiedAgeMs === null });
  if (status.newestVerifiedAgeMs === null) return unproven(enabled);
  if (isStale) return stale(status);
  return { kind: 'fine', tone: 'ok', title: 'Backups are proven', sentences: [] };
};

const off = ({ newestVerifiedAgeMs, replicas }: BackupStatus): BackupVerdict => ({
  kind: 'off',
  tone: 'warning',
  title: 'Backups are off',
  sentences: [
    replicas.length < 2 ? 'The replica takes no snapshots by itself.' : 'No replica takes snapshots by itself.',
    newestVerifiedAgeMs === null
      ? 'If the data is lost now, nothing can bring it back.'
      : `The newest verified snapshot is ${formatSpan(newestVerifiedAgeMs)} old, and no new one will come.`,
  ],
});

const failingVerdict = (failing: readonly Replica[], { isStale, isUnproven }: { readonly isStale: boolean; readonly isUnproven: boolean }): BackupVerdict => ({
  kind: 'failing',
  tone: isStale || isUnproven ? 'critical' : 'warning',
  title: `Snapshots fail on ${formatList(failing.map(({ replica }) => replica))}`,
  sentences: [
    ...failing.map(({ replica, lastFailure }) => `${replica}: ${lastFailure?.message ?? ''}${lastFailure?.hint ? `. ${lastFailure.hint}` : ''}`),
    ...(isUnproven ? ['There is no verified snapshot.'] : isStale ? ['The newest verified snapshot is older than the configuration promises.'] : []),
    'Failed backups are retried automatically. After you fix the cause, take a snapshot here to test the fix.',
  ],
});

const unproven = (enabled: readonly Replica[]): BackupVerdict => ({
  kind: 'unproven',
  tone: enabled.some(({ lastSuccessAt }) => lastSuccessAt !== null) ? 'warning' : 'info',
  title: 'No verified snapshot yet',
  sentences: enabled.some(({ lastSuccessAt }) => lastSuccessAt !== null)
    ? ['There are snapshots, but none has been restored in a throwaway etcd and compared. Verify one below; its checks say what is wrong.']
    : [`${formatPlural(enabled.length, 'replica')} will take the first one by schedule. Take one now to see that it works.`],
});

const stale = ({ newestVerifiedAgeMs, targetAgeMs }: BackupStatus): BackupVerdict => ({
  kind: 'stale',
  tone: 'critical',
  title: `The newest verified snapshot is ${formatSpan(newestVerifiedAgeMs ?? 0)} old`,
  sentences: [
    `It should never be older than ${formatSpan(targetAgeMs ?? 0)} (target age in the policy).`,
    'Take one now. If snapshots are taken but not verified, look at the failed checks below.',
  ],
});
