/**
 * Lets other features, such as schedules and VMs, create jobs. It validates a job and writes it in one transaction with
 * the caller's own conditions and operations.
 */
import type { Job } from '@quorate/core/api/jobs';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { BuiltInKind } from '@quorate/core/jobs/built-in-kinds';
import { getChargedProject } from '@quorate/core/jobs/job-access';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { MutationContext } from '../../../platform/store/txn';
import { findIdempotencyRecord, findUnique } from '../store/changes-store';
import type { StoredPayload } from '../store/payload-vault';
import { findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { acceptedJobDeletedError, toIdempotencyRecordName } from './accept-jobs';
import type { JobsEngine } from './engine';
import { toJob } from './job-view';
import type { JobsService } from './jobs-service';
import { buildNewJob, type JobRequest } from './new-job';
import { createWaitingBudget } from './waiting-budget';

type JobFactoryDeps = {
  readonly engine: Pick<
    JobsEngine,
    'backlog' | 'enqueuer' | 'findProject' | 'generation' | 'kinds' | 'queueId' | 'vault'
  >;
  readonly service: Pick<JobsService, 'enqueue'>;
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  /** Throws `NO_SPACE` if the database is too full for a user's job. By default, all jobs are accepted. */
  readonly admitJob?: (job: JobRequest) => Promise<void>;
};
type KindAndPayload = Pick<JobRequest, 'kind' | 'payload' | 'secrets'>;
type Guard = {
  readonly compares: readonly Compare[];
  readonly ops: (jobId: string) => readonly Op[];
  /** Set for a job that no project member has requested. */
  readonly ignoresBudget?: boolean;
};
type EnqueueOptions = {
  readonly by: string;
  readonly idempotencyKey: string;
  /** The number of waiting jobs by which the project may exceed its budget for this job. Default: 0. */
  readonly reserve?: number;
  readonly signal: AbortSignal;
};

/** A project can always stop and delete. Each of these jobs locks its resource, which bounds their number. */
const RELEASING_KINDS: readonly string[] = [
  'vm.stop',
  'vm.delete',
  'vm.delete-disk',
  'vm.delete-snapshot',
  'vm.backup-delete',
  'image.delete',
] satisfies BuiltInKind[];

/** Returns the options that enqueue one job for all attempts of a mutation. `label` is the label of the key's seed. */
export const toEnqueueOptions = (label: string, { actor, idempotency, signal }: MutationContext): EnqueueOptions => ({
  by: actor.name,
  idempotencyKey: idempotency.seed(label).toString('hex'),
  signal,
});

/**
 * Returns the job that an earlier attempt of a mutation enqueued with `toEnqueueOptions(label, mutation)`, or null.
 * Call this before any check or choice that depends on the cluster's state, which may have changed since that attempt.
 */
export const findRetriedJob = async <T>(
  jobs: { readonly findEnqueued: (options: EnqueueOptions) => Promise<T | null> },
  label: string,
  mutation: MutationContext,
): Promise<T | null> => (mutation.idempotency.isRetry ? jobs.findEnqueued(toEnqueueOptions(label, mutation)) : null);

/** Creates the operations that write one job, within the budget of the job's project. */
const createJobWrites = ({ admitJob, engine, service, etcd, clock }: JobFactoryDeps) => {
  const withinBudget = createWaitingBudget(etcd, engine.findProject);
  /** Returns the job that was enqueued with an idempotency key, or null. Throws `NOT_FOUND` if the job was deleted. */
  const findEnqueued = async ({ by, idempotencyKey, signal }: EnqueueOptions): Promise<Job | null> => {
    const id = (await findIdempotencyRecord(etcd, toIdempotencyRecordName(by, idempotencyKey), signal))?.ids[0];
    if (id === undefined) return null;
    const found = await findJob(etcd, id, signal);
    if (found === null) throw acceptedJobDeletedError(id);
    return toJob(found);
  };
  return {
    findEnqueued,
    /**
     * Validates a job, and throws the same errors as enqueueing. The returned `enqueue` writes the job and returns its
     * ID, or null if the guard failed and nothing was written. It throws `QUOTA_EXCEEDED` if the job's project has too
     * many waiting jobs, unless the guard has `ignoresBudget`, or the job stops or deletes something. For a user's
     * job, it also throws `JOB_BACKLOG_FULL`.
     */
    prepare: async (input: JobRequest, actorName: string) => {
      const job = await buildNewJob({ engine, clock }, input, actorName);
      await admitJob?.(input);
      const { payload, ciphertext } = job.record;
      return {
        storedPayload: { payload, ...(ciphertext === undefined ? {} : { ciphertext }) },
        enqueue: ({ compares, ops, ignoresBudget }: Guard): Promise<string | null> =>
          withinBudget(
            ignoresBudget || RELEASING_KINDS.includes(input.kind) ? null : getChargedProject(job.record),
            async () => {
              const problem = await engine.backlog.check([job]);
              if (problem !== null) throw problem;
              return (await engine.enqueuer.enqueue([job], { compares, ops: ([id = '']) => ops(id) }))?.[0] ?? null;
            },
          ),
      };
    },
    /** Enqueues a job immediately. The same idempotency key creates only one job. Throws `QUOTA_EXCEEDED`. */
    enqueue: async (input: JobRequest, { by: actorName, idempotencyKey, reserve, signal }: EnqueueOptions) => {
      const write = () => service.enqueue([input], { by: actorName, identity: actorName, idempotencyKey, signal });
      const exists = async (): Promise<boolean> =>
        (await findEnqueued({ by: actorName, idempotencyKey, signal })) !== null ||
        (input.uniqueKey !== undefined && (await findUnique(etcd, input, signal)) !== null);
      const [accepted] = await withinBudget(getChargedProject(input), write, reserve).catch(async (error: unknown) => {
        // A request for a job that already exists adds nothing.
        if (isAppError(error, 'QUOTA_EXCEEDED') && (await exists())) return write();
        throw error;
      });
      if (accepted === undefined)
        throw new AppError('INTERNAL', { message: 'the job queue returned no result for an enqueued job' });
      return accepted;
    },
  };
};

export const createJobFactory = ({ engine, service, etcd, clock, ...checks }: JobFactoryDeps) => ({
  ...createJobWrites({ engine, service, etcd, clock, ...checks }),
  /** Binds a job from a user to its resource, if its kind has a `PayloadBinding`. Throws the errors of that binding. */
  bind: async <T extends KindAndPayload>(job: T, signal: AbortSignal): Promise<T> => {
    const binding = engine.kinds.get(job.kind)?.binding;
    if (binding === undefined) return job;
    // A secret field is stored as a placeholder, which would separate the job from its resource and its project.
    if (job.secrets?.length)
      throw new AppError('INVALID_INPUT', { message: `the payload of a ${job.kind} job cannot have secret fields` });
    return { ...job, payload: await binding.bind(job.payload, signal) };
  },
  /** Checks a bound job that replaces the job of a schedule. Throws the errors of the binding. */
  checkEdit: async (before: KindAndPayload, after: KindAndPayload, signal: AbortSignal): Promise<void> => {
    if (before.kind === after.kind)
      await engine.kinds.get(after.kind)?.binding?.checkEdit?.(before.payload, after.payload, signal);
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
  /** Returns a stored payload with its secrets. Throws `CA_KEY_MISSING` or `DECRYPTION_FAILED`. */
  revealPayload: (job: StoredPayload & { readonly kind: string }) => engine.vault.decrypt(job.kind, job),
  /** Returns the fencing tokens of the job's latest ended attempts, or none for a deleted job. */
  listFences: async (id: string, signal: AbortSignal): Promise<string[]> =>
    ((await findJob(etcd, id, signal))?.record.history ?? []).flatMap(({ fence }) => fence ?? []),
  /** Returns true if the job is finished, quarantined or deleted. */
  isFinished: async (id: string, signal: AbortSignal): Promise<boolean> => {
    const job = await findJob(etcd, id, signal);
    return job === null || isJobSettled(job.phase);
  },
});
export type JobFactory = ReturnType<typeof createJobFactory>;
