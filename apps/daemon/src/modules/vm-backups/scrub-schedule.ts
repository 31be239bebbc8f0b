/** Enqueues the job `vm.backup-scrub` for each repository: once a day, and after corruption was found. */
import { runLoop } from '@quorate/kit/loop';
import { buildVmJob } from '../resources/vm-job';
import type { BackupsDeps } from './deps';
import { locationExists } from './locations';
import { updateRepository } from './repositories';
import { maintainRetainedBucket } from './retained-bucket';
import { getScrubState, isScrubDue, withRequest } from './scrub-plan';

const INTERVAL_MS = 60_000;
/** A job that has failed or was canceled is replaced at most this often. */
const RETRY_MS = 6 * 3_600_000;

/** Every replica calls this function. The comparison with the repository's record lets only one enqueue the job. */
const enqueueIfDue = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<void> => {
  const { repositories, queue, clock } = deps;
  for (let jobId: string | null = null; jobId === null;) {
    const found = await repositories.get(id, signal);
    if (found === null) return;
    const state = getScrubState(found.value);
    if (!isScrubDue(state, clock.now())) return;
    if ((await deps.index.listInRepository(id, signal)).length === 0) return;
    if (state.job !== null && !(await queue.jobFactory.isFinished(state.job.id, signal))) return;
    if (!(await locationExists(deps, found.value.place, signal))) return;
    const retryAtMs = Math.round(clock.now()) + RETRY_MS;
    const { enqueue } = await queue.jobFactory.prepare(buildVmJob('vm.backup-scrub', { id }), 'quorate');
    jobId = await enqueue({
      compares: [repositories.unchanged(id, found.modRevision)],
      ops: (newId) => [repositories.put(id, { ...found.value, scrub: { ...state, job: { id: newId, retryAtMs } } })],
    });
  }
};

/** Requests a run that starts after this call. A job that is already running repeats its work. */
export const requestScrub = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<void> => {
  await updateRepository(deps, { id, change: (record) => ({ scrub: withRequest(getScrubState(record)) }) }, signal);
  await enqueueIfDue(deps, id, signal);
};

/**
 * Starts the loop that enqueues the due jobs, and that maintains the retained bucket settings of the same records. It
 * reads nothing while no node is connected.
 */
export const startScrubSchedule = (deps: BackupsDeps): void => {
  const { clock, links, logger, signal } = deps;
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (links.connectedNodes().length === 0) return;
    for (const { value } of await deps.repositories.all(runSignal)) {
      if (value.retainedBucket !== undefined)
        await maintainRetainedBucket(deps, value.id, runSignal).catch((err: unknown) => {
          runSignal.throwIfAborted();
          logger.warn({ err, repository: value.id }, 'failed to update the retained object store settings');
        });
      if (isScrubDue(getScrubState(value), clock.now())) await enqueueIfDue(deps, value.id, runSignal);
    }
  };
  runLoop({ name: 'vm-backup-scrubs', everyMs: INTERVAL_MS, signal, logger, run });
};
