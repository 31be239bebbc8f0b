/**
 * Creates safety snapshots. Before a restore, this replica creates the snapshot directly. Before an upgrade, a job
 * creates the snapshot on any suitable replica.
 */
import { toAppError } from '@quorate/core/errors/app-error';
import type { JobsService } from '../../jobs/queue/jobs-service';
import type { EnqueueOne } from '../../jobs/service';
import type { Backups } from './backups';
import { chooseSnapshotReplica } from './choose-replica';
import { BACKUP_QUEUE, getBackupReplicas, type SnapshotContext } from './context';
import { createTakeDeps, type TakeContext, takeSnapshot } from './take-snapshot';

const PRIORITY = 9;

/** Creates a safety snapshot without a rate limit and returns its name. Throws the errors of `takeSnapshot`. */
export const takeBeforeRestore = async (context: TakeContext, signal: AbortSignal): Promise<string> => {
  const { encoding } = context.backupPolicy.getWriteOptions();
  const { dir } = context.backupPolicy.now();
  return (
    await takeSnapshot(
      { ...createTakeDeps(context), encoding },
      { dir, origin: 'safety', bytesPerSecond: 0, isUrgent: true, signal },
    )
  ).name;
};

type UpgradeSnapshotDeps = {
  readonly enqueue: EnqueueOne;
  readonly showJob: JobsService['show'];
  readonly showSnapshot: Backups['show'];
};

/** Creates the functions with which the upgrade coordinator starts and monitors the safety snapshot. */
export const createSnapshotBeforeUpgrade = (
  context: Pick<SnapshotContext, 'observer' | 'stores'>,
  { enqueue, showJob, showSnapshot }: UpgradeSnapshotDeps,
) => {
  const chooseReplica = async (signal: AbortSignal) =>
    chooseSnapshotReplica(await context.stores.backups.states(signal), {
      replicas: getBackupReplicas(context),
      requested: null,
    });
  return {
    /** Returns the reason why no snapshot can be created now, or null if one can. */
    snapshotProblem: (signal: AbortSignal): Promise<string | null> =>
      chooseReplica(signal).then(
        () => null,
        (error: unknown) => {
          signal.throwIfAborted();
          return toAppError(error).message;
        },
      ),
    /** Enqueues the snapshot job and returns its ID. `attempt` is the idempotency key. */
    takeSnapshot: async (attempt: string, signal: AbortSignal): Promise<string> => {
      const job = {
        kind: 'backup.snapshot',
        payload: { origin: 'safety' },
        queue: BACKUP_QUEUE,
        priority: PRIORITY,
        after: [],
        replica: await chooseReplica(signal),
      };
      return (await enqueue(job, { by: 'quorate', identity: 'upgrade', idempotencyKey: attempt, signal })).job.id;
    },
    getSnapshotProgress: async (jobId: string, signal: AbortSignal): Promise<SnapshotProgress> => {
      const { phase, result, error } = await showJob(jobId, signal);
      if (phase === 'failed' || phase === 'cancelled' || phase === 'quarantined')
        return {
          state: 'failed',
          name: null,
          reason: error?.message ?? `the backup job finished in the state ${phase}`,
        };
      const name = getSnapshotName(result);
      if (phase !== 'succeeded' || name === null) return { state: 'in-progress', name: null, reason: '' };
      const { state, copies } = await showSnapshot(name, signal);
      const failed = copies
        .flatMap(({ verification }) => verification.checks)
        .find(({ outcome }) => outcome === 'failed');
      return {
        state: state === 'pending' ? 'in-progress' : state,
        name,
        reason: failed === undefined ? '' : `${failed.check}: ${failed.detail}`,
      };
    },
  };
};

/** The progress of the safety snapshot. `name` is set once the file exists, and `reason` describes a failure. */
type SnapshotProgress = {
  readonly state: 'in-progress' | 'verified' | 'failed';
  readonly name: string | null;
  readonly reason: string;
};

const getSnapshotName = (result: unknown): string | null =>
  typeof result === 'object' && result !== null && 'name' in result && typeof result.name === 'string'
    ? result.name
    : null;
