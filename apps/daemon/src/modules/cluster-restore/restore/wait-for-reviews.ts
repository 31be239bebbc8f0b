import type { RestoreOperation, RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import type { Clock } from '@quorate/kit/clock';
import type { FetchProgress } from './resolve-outcome';

type WaitDeps = {
  readonly selfName: string;
  readonly fetchProgress: FetchProgress;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
};

const POLL_INTERVAL_MS = 50;
/** A voter that does not respond may be restarting. If it is down, the cluster must continue without it. */
const SILENT_TIMEOUT_MS = 3_000;
const BUSY_TIMEOUT_MS = 30_000;
const PHASES_BEFORE_REVIEW: readonly (RestorePhase | null)[] = ['prepared', 'committed', 'switched'];

/**
 * Waits until every other voter has carried the revocations in its previous data over to the restored data. The voters
 * do not stop at the same moment, so one of them may know a revocation that the others never received. A voter that is
 * down or has failed is not waited for, and adds its revocations when it starts.
 */
export const waitForVoterReviews = async (
  { selfName, fetchProgress, clock }: WaitDeps,
  { id, voters }: RestoreOperation,
  signal: AbortSignal,
): Promise<void> => {
  const startedAtMs = clock.monotonic();
  const waitFor = async (replicaUrl: string): Promise<void> => {
    for (let respondedAtMs = startedAtMs; ;) {
      const progress = await fetchProgress(replicaUrl, id, signal).catch(() => null);
      if (progress !== null && (progress.isReviewed === true || !PHASES_BEFORE_REVIEW.includes(progress.phase))) return;
      const nowMs = clock.monotonic();
      if (progress !== null) respondedAtMs = nowMs;
      if (nowMs - respondedAtMs > SILENT_TIMEOUT_MS || nowMs - startedAtMs > BUSY_TIMEOUT_MS) return;
      await clock.sleep(POLL_INTERVAL_MS, signal);
    }
  };
  await Promise.all(voters.filter(({ name }) => name !== selfName).map(({ replicaUrl }) => waitFor(replicaUrl)));
};
