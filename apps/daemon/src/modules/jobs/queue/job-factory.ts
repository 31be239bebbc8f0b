/**
 * Lets other features, such as schedules and VMs, create jobs. It validates a job and writes it in one transaction with
 * the caller's own conditions and operations.
 */
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Guard as BatchGuard } from '../lifecycle/enqueue';
import type { StoredPayload } from '../store/payload-vault';
import { findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import type { JobsEngine } from './engine';
import type { JobsService } from './jobs-service';
import { buildNewJob, type JobRequest } from './new-job';

type JobFactoryDeps = {
  readonly engine: Pick<JobsEngine, 'enqueuer' | 'kinds' | 'queueId' | 'vault'>;
  readonly service: Pick<JobsService, 'enqueue'>;
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
};
type KindAndPayload = Pick<JobRequest, 'kind' | 'payload' | 'secrets'>;
type Guard = { readonly compares: readonly Compare[]; readonly ops: (jobId: string) => readonly Op[] };

export const createJobFactory = ({ engine, service, etcd, clock }: JobFactoryDeps) => ({
  /**
   * Validates a job, and throws the same errors as enqueueing. The returned `enqueue` writes the job and returns its
   * ID, or null if the guard failed and nothing was written.
   */
  prepare: async (input: JobRequest, actorName: string) => {
    const job = await buildNewJob({ engine, clock }, input, actorName);
    const { payload, ciphertext } = job.record;
    return {
      storedPayload: { payload, ...(ciphertext === undefined ? {} : { ciphertext }) },
      enqueue: async ({ compares, ops }: Guard): Promise<string | null> =>
        (await engine.enqueuer.enqueue([job], { compares, ops: ([id = '']) => ops(id) }))?.[0] ?? null,
    };
  },
  /** Like `prepare`, for several jobs that are written in one transaction. `enqueue` returns their IDs in order. */
  prepareAll: async (inputs: readonly JobRequest[], actorName: string) => {
    const jobs = await Promise.all(inputs.map((input) => buildNewJob({ engine, clock }, input, actorName)));
    return { enqueue: (guard: BatchGuard) => engine.enqueuer.enqueue(jobs, guard) };
  },
  /** Binds a job from a user to its resource, if its kind has a `PayloadBinding`. Throws the errors of that binding. */
  bind: async <T extends KindAndPayload>(job: T, signal: AbortSignal): Promise<T> => {
    const binding = engine.kinds.get(job.kind)?.binding;
    if (binding === undefined) return job;
    // A secret field is stored as a placeholder, which would separate the job from its resource and its project.
    if (job.secrets?.length)
      throw new AppError('INVALID_INPUT', { message: `the payload of a ${job.kind} job cannot have secret fields` });
    return { ...job, payload: await binding.bind(job.payload, signal) };
  },
  /** Updates the job of a schedule with the current name of its resource. Throws `NOT_FOUND`. */
  refresh: async <T extends KindAndPayload>(job: T, signal: AbortSignal): Promise<T> => {
    const binding = engine.kinds.get(job.kind)?.binding;
    return binding === undefined ? job : { ...job, payload: await binding.refresh(job.payload, signal) };
  },
  /** Returns the job of a schedule as a user would request it now. A job without a binding stays the same object. */
  unbind: <T extends KindAndPayload>(job: T): T => {
    const binding = engine.kinds.get(job.kind)?.binding;
    return binding === undefined ? job : { ...job, payload: binding.unbind(job.payload) };
  },
  /**
   * Compares two payloads including their secrets. They are decrypted first, because the ciphertext differs each time.
   */
  isSamePayload: (kind: string, left: StoredPayload, right: StoredPayload): boolean => {
    try {
      return canonicalJson(engine.vault.decrypt(kind, left)) === canonicalJson(engine.vault.decrypt(kind, right));
    } catch (error) {
      // The key for the old payload is gone, so treat the payloads as different.
      if (isAppError(error, 'DECRYPTION_FAILED')) return false;
      throw error;
    }
  },
  /** Enqueues a job immediately. The same idempotency key creates only one job. */
  enqueue: async (
    input: JobRequest,
    { by: actorName, idempotencyKey, signal }: { by: string; idempotencyKey: string; signal: AbortSignal },
  ) => {
    const [accepted] = await service.enqueue([input], { by: actorName, identity: actorName, idempotencyKey, signal });
    if (accepted === undefined)
      throw new AppError('INTERNAL', { message: 'the job queue returned no result for an enqueued job' });
    return accepted;
  },
  /** Returns true if the job is finished, quarantined or deleted. */
  isFinished: async (id: string, signal: AbortSignal): Promise<boolean> => {
    const job = await findJob(etcd, id, signal);
    return job === null || isJobSettled(job.phase);
  },
});
export type JobFactory = ReturnType<typeof createJobFactory>;
