/** Validates an enqueue request and builds the job record. The writer assigns the job ID later. */

import { type EnqueueJob, JOB_PAYLOAD_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule, effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { getChargedProject, reservedKindError } from '@quorate/core/jobs/job-access';
import { isBuiltInKind } from '@quorate/core/jobs/job-class';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import { formatBytes } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import type { NewJob } from '../lifecycle/page-drafts';
import { measurePayload } from '../store/job-bytes';
import type { StoredPayload } from '../store/payload-vault';
import type { JobsEngine } from './engine';
import { type ItemResult, toItemRejection } from './item-results';

/** An enqueue request. A job from a schedule can include secrets that are already encrypted (`ciphertext`). */
export type JobRequest = EnqueueJob & Pick<StoredPayload, 'ciphertext'>;
type NewJobDeps = {
  readonly engine: Pick<JobsEngine, 'generation' | 'kinds' | 'queueId' | 'vault'>;
  readonly clock: Pick<Clock, 'now'>;
};

/** The default timeout of an external worker's attempt, so that a handler that never returns frees its slot. */
const EXTERNAL_TIMEOUT_MS = 15 * 60_000;

/**
 * Builds a job from a request: applies defaults, encrypts secrets and resolves the job class.
 *
 * @throws AppError `INVALID_INPUT`, `PAYLOAD_TOO_LARGE` or `CA_KEY_MISSING`.
 */
export const buildNewJob = async (deps: NewJobDeps, input: JobRequest, by: string): Promise<NewJob> => {
  const job = validateJob(deps, input, by);
  return { ...job, queueId: await job.queueId };
};

/** Like `buildNewJob` for each input, but returns the errors that are the fault of one job. */
export const buildNewJobs = async (
  deps: NewJobDeps,
  inputs: readonly JobRequest[],
  by: string,
): Promise<readonly ItemResult<NewJob>[]> => {
  const jobs = inputs.map((input) => {
    try {
      return validateJob(deps, input, by);
    } catch (error) {
      return toItemRejection(error);
    }
  });
  // The engine returns the same promise for all jobs of a class.
  const classes = new Set(jobs.flatMap((job) => (job instanceof AppError ? [] : [job.queueId])));
  const resolved = new Map(
    await Promise.all([...classes].map(async (pending) => [pending, await pending.catch(toItemRejection)] as const)),
  );
  return jobs.map((job) => {
    if (job instanceof AppError) return job;
    const queueId = resolved.get(job.queueId) as ItemResult<string>;
    const { priority, record } = job;
    return queueId instanceof AppError ? queueId : { queueId, priority, record };
  });
};

/** A job whose class may still have to be created. */
type ValidatedJob = Omit<NewJob, 'queueId'> & { readonly queueId: Promise<string> };

/**
 * Returns the job's kind, which is null for jobs that external workers run.
 *
 * @throws AppError `INVALID_INPUT` or `PAYLOAD_TOO_LARGE`.
 */
const checkRequest = (engine: NewJobDeps['engine'], input: JobRequest) => {
  const kind = engine.kinds.get(input.kind) ?? null;
  if (kind === null && isBuiltInKind(input.kind)) throw reservedKindError(input.kind, [...engine.kinds.keys()]);
  if (kind === null && input.replica !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `${input.kind} jobs are run by external workers and cannot be assigned to a host`,
      hint: 'Omit the host. To target a specific worker, use a queue that only that worker reads.',
    });
  if (input.delay !== undefined && input.runAt !== undefined)
    throw new AppError('INVALID_INPUT', { message: 'delay and runAt cannot be used together' });
  const bytes = measurePayload(input.payload);
  if (bytes > JOB_PAYLOAD_MAX_BYTES)
    throw new AppError('PAYLOAD_TOO_LARGE', {
      message: `the job payload (${formatBytes(bytes)}) exceeds the limit of ${formatBytes(JOB_PAYLOAD_MAX_BYTES)}`,
      hint: 'Store the data elsewhere, and pass a reference to it in the payload.',
    });
  // A payload with encrypted secrets was validated before it was encrypted.
  const problem = input.ciphertext === undefined ? (kind?.problem(input.payload) ?? null) : null;
  if (problem !== null)
    throw new AppError('INVALID_INPUT', { message: `invalid payload for ${input.kind}: ${problem}` });
  return kind;
};

const validateJob = ({ engine, clock }: NewJobDeps, input: JobRequest, by: string): ValidatedJob => {
  const kind = checkRequest(engine, input);
  const { ciphertext } = input;
  const nowMs = clock.now();
  const runAtMs = input.runAt === undefined ? nowMs + (input.delay ?? 0) : Date.parse(input.runAt);
  const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
  const queue = effectiveQueue(input);
  const project = getChargedProject({ kind: input.kind, payload: input.payload, queue }) ?? undefined;
  const builtInClass = { replica: input.replica ?? null, project, isLong: builtInRule(input.kind)?.isLong };
  const generation = builtInRule(input.kind)?.queue === undefined ? undefined : engine.generation;
  // With zero, no timeout is stored. An external job then has none, and a built-in job has the timeout of its kind.
  const timeoutMs = input.timeout ?? (kind === null ? EXTERNAL_TIMEOUT_MS : 0);
  const stored =
    ciphertext === undefined
      ? engine.vault.encrypt(input.kind, input.payload, input.secrets)
      : { payload: input.payload, ciphertext };
  return {
    queueId: engine.queueId(queue, kind === null ? { kind: input.kind } : builtInClass),
    priority: input.priority,
    record: {
      v: 1,
      kind: input.kind,
      queue,
      ...stored,
      createdAtMs: nowMs,
      createdBy: by,
      ...(generation === undefined ? {} : { generation }),
      attempts: 0,
      retry: input.retry ?? kind?.retry ?? { attempts, first, factor, cap },
      ...(timeoutMs === 0 ? {} : { timeoutMs }),
      ...(input.uniqueKey === undefined ? {} : { uniqueKey: input.uniqueKey }),
      ...(input.replica === undefined ? {} : { replica: input.replica }),
      ...(input.after.length === 0 ? {} : { after: [...new Set(input.after)] }),
      ...(runAtMs > nowMs ? { runAtMs } : {}),
    },
  };
};
