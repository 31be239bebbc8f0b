// The procedures that enqueue jobs.
//
// Enqueue procedures are not audited, because each job records its own creator and outcome. They also bypass the API's
// idempotency cache, because the queue stores idempotency keys in the transaction that writes the jobs.

import {
  BatchJobSchema,
  EnqueueBatchInputSchema,
  EnqueueBatchOutputSchema,
  EnqueuedJobsSchema,
  EnqueuedSchema,
  type EnqueueJob,
  EnqueueJobSchema,
  EnqueueJobsInputSchema,
  JOB_BODY_MAX_BYTES,
  JOB_BULK_BODY_MAX_BYTES,
  type Job,
} from '@quorate/core/api/jobs';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { requireCreateJob } from '@quorate/core/jobs/job-access';
import * as z from 'zod';
import type { Actor, UnconfirmedAccess } from '../../../platform/rpc/actor';
import { toInputError } from '../../../platform/rpc/input-error';
import { auditAccessDenied, getCallerIdentity } from '../../../platform/rpc/mutation-middleware';
import { countJobWrites, operatorProcedure } from '../../../platform/rpc/procedures';
import type { BatchItem, BatchResult } from './accept-batch';
import type { EnqueueCaller } from './accept-jobs';
import { type ItemResult, mapAccepted, toItemError, toItemRejection } from './item-results';
import { type JobContext, requireReadJobs } from './job-permissions';
import { applyKeyBudget, requireKeyBudget } from './key-budget';

type EnqueueCall = { readonly ctx: JobContext; readonly path: string; readonly signal: AbortSignal | undefined };

/** Checks all jobs before any of them is written. Enqueueing is not audited, but a denied attempt is. */
const enqueueChecked = async (call: EnqueueCall, jobs: readonly EnqueueJob[]) => {
  const { ctx, signal } = call;
  try {
    for (const job of jobs) requireCreateJob(ctx.actor, job);
    // A dependent job reveals the outcome of the jobs that it waits for.
    const dependencies = jobs.flatMap(({ after }) => after);
    await requireReadJobs(ctx, dependencies, signal);
  } catch (error) {
    if (isAppError(error, 'FORBIDDEN')) await auditDeniedKinds(call, jobs, error);
    throw error;
  }
  await requireKeyBudget(call, jobs);
  return ctx.services.jobs.enqueue(jobs, toEnqueueCaller(ctx, signal));
};

/** Enqueues one job, and responds after etcd has committed it. */
export const enqueueJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/jobs',
      aliases: ['/v1/tasks'],
      bodyLimitBytes: JOB_BODY_MAX_BYTES,
      status: 202,
      summary: 'Enqueue a job',
      tag: 'jobs',
    },
    record: 'never',
    confirmsAccess: true,
  })
  .input(z.compile(EnqueueJobSchema.strict()))
  .output(z.compile(EnqueuedSchema))
  .mutation(async (call) => {
    const [accepted] = await enqueueChecked(call, [call.input]);
    if (accepted === undefined)
      throw new AppError('INTERNAL', { message: 'the job queue returned no result for the enqueued job' });
    return withLinks(accepted);
  });

/** Enqueues up to 1,000 jobs in one request. */
export const enqueueJobs = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/jobs/bulk',
      bodyLimitBytes: JOB_BULK_BODY_MAX_BYTES,
      status: 202,
      summary: 'Enqueue up to 1,000 jobs in one request',
      tag: 'jobs',
    },
    record: 'never',
    writes: countJobWrites,
  })
  .input(EnqueueJobsInputSchema.strict())
  .output(EnqueuedJobsSchema)
  .mutation(async (call) => ({ jobs: (await enqueueChecked(call, call.input.jobs)).map(withLinks) }));

/** Enqueues up to 1,000 independent jobs. The client library sends concurrent `enqueue` calls through this route. */
export const enqueueBatch = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/jobs/batch',
      bodyLimitBytes: JOB_BULK_BODY_MAX_BYTES,
      summary: 'Enqueue up to 1,000 independent jobs, each with its own result or error',
      tag: 'jobs',
    },
    record: 'never',
    writes: countJobWrites,
    confirmsAccess: true,
  })
  .input(EnqueueBatchInputSchema.strict())
  .output(z.compile(EnqueueBatchOutputSchema))
  .mutation(async (call) => {
    const { ctx, input, signal } = call;
    const items = await applyKeyBudget(call, await checkBatch(call, input.jobs));
    const results = await mapAccepted<BatchItem, BatchResult>(items, (accepted) =>
      ctx.services.jobs.enqueueBatch(accepted, { ...toEnqueueCaller(ctx, signal), includeJobs: input.includeJobs }),
    );
    return { results: results.map((result) => (result instanceof AppError ? { error: toItemError(result) } : result)) };
  });

const batchJobSchema = z.compile(BatchJobSchema);

/** Validates and authorizes each job of a batch. All denied jobs share one audit entry. */
const checkBatch = async (call: EnqueueCall, jobs: readonly unknown[]): Promise<ItemResult<BatchItem>[]> => {
  const items: ItemResult<BatchItem>[] = [];
  const denied: { readonly kind: string; readonly error: AppError }[] = [];
  for (const job of jobs) {
    const parsed = batchJobSchema.safeParse(job);
    if (!parsed.success) {
      items.push(toInputError(parsed.error));
      continue;
    }
    const { idempotencyKey = null, ...input } = parsed.data;
    try {
      requireCreateJob(call.ctx.actor, input);
      if (input.after.length > 0) await requireReadJobs(call.ctx, input.after, call.signal);
      items.push({ input, idempotencyKey });
    } catch (thrown) {
      const error = toItemRejection(thrown);
      if (error.code === 'FORBIDDEN') denied.push({ kind: input.kind, error });
      items.push(error);
    }
  }
  if (denied[0] !== undefined) await auditDeniedKinds(call, denied, denied[0].error);
  return items;
};

const auditDeniedKinds = ({ ctx, path }: EnqueueCall, jobs: readonly { readonly kind: string }[], error: AppError) =>
  auditAccessDenied(ctx, {
    path,
    rawInput: async () => ({ kinds: [...new Set(jobs.map(({ kind }) => kind))] }),
    error,
  });

type CallerContext = {
  readonly actor: Actor;
  readonly idempotencyKey: string | null;
  readonly closing: AbortSignal;
  readonly unconfirmedAccess?: UnconfirmedAccess | undefined;
};

const toEnqueueCaller = (
  { actor, idempotencyKey, closing, unconfirmedAccess }: CallerContext,
  signal: AbortSignal | undefined,
): EnqueueCaller => ({
  by: actor.name,
  identity: getCallerIdentity({ actor }),
  idempotencyKey,
  signal: signal ?? closing,
  access: unconfirmedAccess,
});

const withLinks = ({ job, isNew }: { readonly job: Job; readonly isNew: boolean }) => ({
  job,
  isNew,
  links: { self: `/v1/jobs/${job.id}` },
});
