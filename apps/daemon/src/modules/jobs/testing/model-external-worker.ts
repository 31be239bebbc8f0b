/** The external workers of the randomized queue test in queue-model.ts. */
import { ClaimJobsInputSchema, type JobReport, SyncWorkerInputSchema } from '@quorate/core/api/workers';
import { isAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { RequestSignals } from '../external-workers/external-sync';
import type { ExternalWorkers } from '../external-workers/external-workers';

type ModelWorkerDeps = {
  /** Returns a random replica, or null if that replica is down. `over` aborts when the replica stops. */
  readonly pickReplica: () => { readonly workers: ExternalWorkers; readonly over: AbortSignal } | null;
  /** Records the side effect of an attempt. */
  readonly effect: (attempt: { readonly id: string; readonly fence: string }) => void;
  /** Selects sync requests instead of one request per job. */
  readonly usesSync: boolean;
};
/** A registration, with the reports that no response has acknowledged yet. */
type Session = { readonly id: string; turn?: string | undefined; reports: readonly Partial<JobReport>[] };
type Round = RequestSignals & Pick<ModelWorkerDeps, 'effect'> & { readonly workers: ExternalWorkers };

const CLAIM = { kinds: ['model.outside'], wait: 5, holding: [] };
const ERROR = { code: 'REQUESTED', message: 'failure requested by the payload' };

/**
 * Runs one external worker against random replicas. It retries after any error, and registers again if its lease has
 * expired.
 */
export const runExternalWorker = async (deps: ModelWorkerDeps, done: AbortSignal): Promise<void> => {
  let session: Session | null = null;
  while (!done.aborted) {
    try {
      const replica = deps.pickReplica();
      if (replica === null) throw new Error('that replica is down');
      const { workers, over: signal } = replica;
      session ??= { id: (await workers.register({ name: 'outside', lease: 10 }, signal)).id, reports: [] };
      const runRound = deps.usesSync ? runSyncRound : runSingleJobRound;
      await runRound(session, { workers, signal, closing: done, effect: deps.effect });
    } catch (error) {
      if (isAppError(error, 'WORKER_UNKNOWN')) session = null;
      await systemClock.sleep(50, done).catch(() => undefined);
    }
  }
};

const runSingleJobRound = async ({ id }: Session, { workers, effect, ...signals }: Round): Promise<void> => {
  const input = ClaimJobsInputSchema.parse({ id, ...CLAIM, max: 2 });
  for (const { job, fence, attempt } of await workers.claim(input, signals)) {
    effect({ id: job.id, fence });
    const end =
      attempt <= Number(job.payload['failures'])
        ? { kind: 'failed' as const, error: ERROR, isFinal: false }
        : { kind: 'succeeded' as const, result: { fence } };
    await workers.end({ id, jobId: job.id, fence, end }, signals.signal);
  }
};

/** Sends the pending reports and runs the next jobs. Some responses are dropped, and some jobs are released. */
const runSyncRound = async (session: Session, { workers, effect, ...signals }: Round): Promise<void> => {
  const input = SyncWorkerInputSchema.parse({ ...session, claim: { ...CLAIM, max: 30 } });
  const { jobs, turn } = await workers.sync(input, signals);
  if (Math.random() < 0.2) return;
  session.turn = turn;
  session.reports = jobs.map(({ id: jobId, fence, attempt, payload }) => {
    if (Math.random() < 0.1) return { jobId, fence, outcome: 'released' };
    effect({ id: jobId, fence });
    return attempt <= Number(payload['failures'])
      ? { jobId, fence, outcome: 'failed', error: ERROR }
      : { jobId, fence, outcome: 'succeeded', result: { fence } };
  });
};
