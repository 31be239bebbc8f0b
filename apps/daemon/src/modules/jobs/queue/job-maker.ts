/** For who makes jobs in transactions of their own: checks a job, and writes it together with what the caller adds. */
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import type { JobsEngine } from './engine';
import type { JobsService } from './jobs-service';
import { type AskedJob, newJobOf } from './new-job';
import type { KeptPayload } from './payload-vault';

type MakerDeps = {
  readonly engine: Pick<JobsEngine, 'enqueuer' | 'kinds' | 'queueId' | 'vault'>;
  readonly service: Pick<JobsService, 'enqueue'>;
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
};
type Guard = { readonly compares: readonly Compare[]; readonly ops: (jobId: string) => readonly Op[] };

export const createJobMaker = ({ engine, service, etcd, clock }: MakerDeps) => ({
  /** Throws as taking a job in does. What comes back writes it; null: the guard does not hold, nothing was written. */
  prepare: async (input: AskedJob, by: string) => {
    const job = await newJobOf({ engine, clock }, input, by);
    const { payload, sealed } = job.record;
    return {
      kept: { payload, ...(sealed === undefined ? {} : { sealed }) },
      enqueue: async ({ compares, ops }: Guard): Promise<string | null> =>
        (await engine.enqueuer.enqueue([job], { compares, ops: ([id = '']) => ops(id) }))?.[0] ?? null,
    };
  },
  /** Whether two payloads of a kind say the same, secrets included; as sealed they differ each time. */
  isSamePayload: (kind: string, one: KeptPayload, other: KeptPayload): boolean => {
    try {
      return canonicalJson(engine.vault.open(kind, one)) === canonicalJson(engine.vault.open(kind, other));
    } catch (error) {
      // Sealed with a key that is gone: whatever comes now is new.
      if (isAppError(error, 'DECRYPTION_FAILED')) return false;
      throw error;
    }
  },
  /** At once; the same key makes it once. */
  enqueue: async (
    input: AskedJob,
    { by, idempotencyKey, signal }: { by: string; idempotencyKey: string; signal: AbortSignal },
  ) => {
    const [accepted] = await service.enqueue([input], { by, identity: by, idempotencyKey, signal });
    if (accepted === undefined)
      throw new AppError('INTERNAL', { message: 'the job queue returned no result for an enqueued job' });
    return accepted;
  },
  /** True when it will not run any more by itself: over, set aside, or not kept any more. */
  isOver: async (id: string, signal: AbortSignal): Promise<boolean> => {
    const job = await findJob(etcd, id, signal);
    return job === null || isJobSettled(job.phase);
  },
});
export type JobMaker = ReturnType<typeof createJobMaker>;
