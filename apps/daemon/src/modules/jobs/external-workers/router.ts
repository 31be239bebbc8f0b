import { JobSchema } from '@quorate/core/api/jobs';
import {
  ClaimJobsInputSchema,
  ClaimJobsOutputSchema,
  CompleteJobInputSchema,
  FailJobInputSchema,
  HandBackJobInputSchema,
  HeartbeatOutputSchema,
  ListWorkersInputSchema,
  ListWorkersOutputSchema,
  RegisterWorkerInputSchema,
  ReportProgressInputSchema,
  WorkerInputSchema,
  WorkerSchema,
} from '@quorate/core/api/workers';
import { z } from 'zod';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { ExternalWorkers } from './external-workers';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly workers: ExternalWorkers;
  }
}

// How a worker from outside gets jobs, and keeps them.

/** Waits for jobs; answers with none when none came. */
const claimJobs = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/claim',
      status: 200,
      summary: 'Claim jobs for a worker, waiting if none are ready',
      tag: 'jobs',
    },
    record: 'never',
    // It may wait for a minute: it is no write that others would have to wait behind.
    writes: () => 0,
  })
  .input(ClaimJobsInputSchema.strict())
  .output(ClaimJobsOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { workers } = ctx.services;
    const jobs = await workers.claim(input, { signal: signal ?? ctx.closing, closing: ctx.closing });
    // The caller's token may have been revoked while the call waited, and jobs can hold secrets.
    const refusal = ctx.recheck();
    if (refusal === null) return { jobs: [...jobs] };
    await Promise.allSettled(
      jobs.map(({ job, fence }) =>
        workers.end({ id: input.id, jobId: job.id, fence, end: { kind: 'handed-back' } }, ctx.closing),
      ),
    );
    throw refusal;
  });

/** Renews the lease. */
const heartbeat = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/heartbeat',
      status: 200,
      summary: "Renew a worker's lease and list which of its jobs were canceled",
      tag: 'jobs',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(WorkerInputSchema.strict())
  .output(HeartbeatOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.workers.heartbeat(input.id, signal ?? ctx.closing));

// What a worker from outside tells of an attempt. Each names the fence of its claim: what comes under a stale one is refused with JOB_LEASE_LOST.

/** Shown with the job while it runs; lines go to its log. */
const reportProgress = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/progress',
      status: 204,
      summary: 'Report progress and log lines for a claimed job',
      tag: 'jobs',
    },
    record: 'never',
  })
  .input(ReportProgressInputSchema.strict())
  .output(z.void())
  .mutation(({ ctx, input, signal }) => ctx.services.workers.progress(input, signal ?? ctx.closing));

/** The same answer again for a repeated call. */
const completeJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/complete',
      status: 200,
      summary: 'Mark a claimed job as succeeded',
      tag: 'jobs',
    },
    record: 'never',
  })
  .input(CompleteJobInputSchema.strict())
  .output(JobSchema)
  .mutation(({ ctx, input: { result, ...attempt }, signal }) =>
    ctx.services.workers.end({ ...attempt, end: { kind: 'succeeded', result } }, signal ?? ctx.closing),
  );

/** Tried again by the job's policy, unless it is final or somebody wishes to cancel the job. */
const failJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/fail',
      status: 200,
      summary: 'Report a failed attempt of a claimed job',
      tag: 'jobs',
    },
    record: 'never',
  })
  .input(FailJobInputSchema.strict())
  .output(JobSchema)
  .mutation(({ ctx, input: { error, isFinal, ...attempt }, signal }) =>
    ctx.services.workers.end({ ...attempt, end: { kind: 'failed', error, isFinal } }, signal ?? ctx.closing),
  );

/** No attempt is counted. */
const handBackJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/release',
      status: 200,
      summary: 'Release a claimed job back to the queue without counting an attempt',
      tag: 'jobs',
    },
    record: 'never',
  })
  .input(HandBackJobInputSchema.strict())
  .output(JobSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.workers.end({ ...input, end: { kind: 'handed-back' } }, signal ?? ctx.closing),
  );

// Workers from outside: who they are. Not in the audit log one by one: they come and go by themselves.

/** The id is good until the lease ends. */
const registerWorker = operatorProcedure
  .meta({
    rest: { method: 'POST', path: '/v1/workers', status: 201, summary: 'Register an external worker', tag: 'jobs' },
    record: 'never',
  })
  .input(RegisterWorkerInputSchema.strict())
  .output(WorkerSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.workers.register(input, signal ?? ctx.closing));

/** Built-in workers and those from outside, with what each runs. */
const listWorkers = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/workers',
      status: 200,
      summary: 'List built-in and external workers',
      tag: 'jobs',
    },
  })
  .input(ListWorkersInputSchema.strict())
  .output(ListWorkersOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.workers.list(input, signal ?? ctx.closing));

/** Hands back what the worker has: no attempt is counted. */
const unregisterWorker = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/workers/{id}',
      status: 204,
      summary: 'Unregister an external worker',
      tag: 'jobs',
    },
    record: 'never',
  })
  .input(WorkerInputSchema.strict())
  .output(z.void())
  .mutation(({ ctx, input, signal }) => ctx.services.workers.unregister(input.id, signal ?? ctx.closing));

export const workersRouter = t.router({
  register: registerWorker,
  list: listWorkers,
  unregister: unregisterWorker,
  claim: claimJobs,
  heartbeat,
  progress: reportProgress,
  complete: completeJob,
  fail: failJob,
  release: handBackJob,
});
