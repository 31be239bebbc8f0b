/** Snapshots of the time before something large: before a restore this replica takes one itself, before an upgrade a job does, on whichever replica can. */
import { toAppError } from '@quorate/core/errors/app-error';
import type { JobsService } from '../../jobs/queue/jobs-service';
import type { EnqueueOne } from '../../jobs/queue/service';
import type { Backups } from './backups';
import { chooseTaker } from './choose-replica';
import { BACKUP_QUEUE, type BackupHere, replicasNow } from './here';
import { type Taking, takeSnapshot, takingHere } from './take-snapshot';

const PRIORITY = 9;

/** Resolves to its name. Throws what the taking throws. */
export const takeBeforeRestore = async (here: Taking, signal: AbortSignal): Promise<string> => {
  const { encoding } = here.backupPolicy.writing();
  const { dir } = here.backupPolicy.now();
  return (
    await takeSnapshot(
      { ...takingHere(here), encoding },
      { dir, origin: 'safety', bytesPerSecond: 0, isUrgent: true, signal },
    )
  ).name;
};

type Given = {
  readonly enqueue: EnqueueOne;
  readonly showJob: JobsService['show'];
  readonly showSnapshot: Backups['show'];
};

/** For whoever leads an upgrade. */
export const createSnapshotBeforeUpgrade = (
  here: Pick<BackupHere, 'observer' | 'stores'>,
  { enqueue, showJob, showSnapshot }: Given,
) => {
  const taker = async (signal: AbortSignal) =>
    chooseTaker(await here.stores.backups.states(signal), { replicas: replicasNow(here), wished: null });
  return {
    /** Why none could be taken now; null: one could. */
    snapshotProblem: (signal: AbortSignal): Promise<string | null> =>
      taker(signal).then(
        () => null,
        (error: unknown) => {
          signal.throwIfAborted();
          return toAppError(error).message;
        },
      ),
    /** Once for each `attempt`; resolves to the id of the job. */
    takeSnapshot: async (attempt: string, signal: AbortSignal): Promise<string> => {
      const job = {
        kind: 'backup.snapshot',
        payload: { origin: 'safety' },
        queue: BACKUP_QUEUE,
        priority: PRIORITY,
        after: [],
        replica: await taker(signal),
      };
      return (await enqueue(job, { by: 'quorate', identity: 'upgrade', idempotencyKey: attempt, signal })).job.id;
    },
    lookAtSnapshot: async (jobId: string, signal: AbortSignal): Promise<Looked> => {
      const { phase, result, error } = await showJob(jobId, signal);
      if (phase === 'failed' || phase === 'cancelled' || phase === 'quarantined')
        return { state: 'failed', name: null, why: error?.message ?? `the backup job finished in the state ${phase}` };
      const name = nameIn(result);
      if (phase !== 'succeeded' || name === null) return { state: 'under-way', name: null, why: '' };
      const { state, copies } = await showSnapshot(name, signal);
      const failed = copies
        .flatMap(({ verification }) => verification.checks)
        .find(({ outcome }) => outcome === 'failed');
      return {
        state: state === 'not-yet' ? 'under-way' : state,
        name,
        why: failed === undefined ? '' : `${failed.check}: ${failed.detail}`,
      };
    },
  };
};

/** `name` as soon as it is taken. */
type Looked = {
  readonly state: 'under-way' | 'verified' | 'failed';
  readonly name: string | null;
  readonly why: string;
};

const nameIn = (result: unknown): string | null =>
  typeof result === 'object' && result !== null && 'name' in result && typeof result.name === 'string'
    ? result.name
    : null;
