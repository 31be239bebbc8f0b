// The tRPC procedures and REST routes for external workers.

import { JOB_BULK_BODY_MAX_BYTES, JobSchema } from '@quorate/core/api/jobs';
import {
  ClaimJobsInputSchema,
  ClaimJobsOutputSchema,
  CompleteJobInputSchema,
  FailJobInputSchema,
  HeartbeatOutputSchema,
  ListWorkersInputSchema,
  ListWorkersOutputSchema,
  RegisterWorkerInputSchema,
  ReleaseJobInputSchema,
  ReportProgressInputSchema,
  SyncWorkerInputSchema,
  SyncWorkerOutputSchema,
  WorkerInputSchema,
  WorkerSchema,
} from '@quorate/core/api/workers';
import * as z from 'zod';
import { type ApiContext, t } from '../../../platform/rpc/init';
import { operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { ApiServices } from '../../../platform/rpc/services';
import type { ExternalWorkers } from './external-workers';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly workers: ExternalWorkers;
  }
}

// Procedures with which an external worker claims jobs and keeps its lease.

/** Long-polls for jobs. Returns an empty list if none became available. */
const claimJobs = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/claim',
      summary: 'Claim jobs for a worker, waiting if none are ready',
      tag: 'jobs',
    },
    record: 'never',
    // The request can wait for a minute, so it must not count against the limit on concurrent writes.
    writes: () => 0,
  })
  .input(ClaimJobsInputSchema.strict())
  .output(ClaimJobsOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { workers } = ctx.services;
    const jobs = await workers.claim(input, { signal: signal ?? ctx.closing, closing: ctx.closing });
    const attempts = jobs.map(({ job, fence }) => ({ id: job.id, fence }));
    await releaseIfRevoked(ctx, { worker: input.id, attempts });
    return { jobs: [...jobs] };
  });

/** Renews the lease, stores many outcomes and claims many jobs. The client library uses only this request. */
const syncWorker = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/sync',
      bodyLimitBytes: JOB_BULK_BODY_MAX_BYTES,
      summary: "Renew a worker's lease, report on many jobs and claim more jobs in one request",
      tag: 'jobs',
    },
    record: 'never',
    // Workers reduce the backlog and must keep their leases, so backpressure applies only to producers.
    writes: () => 0,
  })
  .input(z.compile(SyncWorkerInputSchema.strict()))
  .output(z.compile(SyncWorkerOutputSchema))
  .mutation(async ({ ctx, input, signal }) => {
    const output = await ctx.services.workers.sync(input, { signal: signal ?? ctx.closing, closing: ctx.closing });
    await releaseIfRevoked(ctx, { worker: input.id, attempts: output.jobs });
    return output;
  });

type Delivery = { readonly worker: string; readonly attempts: readonly { id: string; fence: string }[] };

/** Releases claimed jobs and throws if the caller's token was revoked while the call waited. Jobs can hold secrets. */
const releaseIfRevoked = async (
  { recheck, services, closing }: Pick<ApiContext, 'recheck' | 'closing'> & { readonly services: ApiServices },
  { worker, attempts }: Delivery,
): Promise<void> => {
  const rejection = recheck();
  if (rejection === null) return;
  await Promise.allSettled(
    attempts.map(({ id, fence }) =>
      services.workers.end({ id: worker, jobId: id, fence, end: { kind: 'released' } }, closing),
    ),
  );
  throw rejection;
};

/** Renews the worker's lease. */
const heartbeat = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/heartbeat',
      summary: "Renew a worker's lease and list which of its jobs were canceled",
      tag: 'jobs',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(WorkerInputSchema.strict())
  .output(HeartbeatOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.workers.heartbeat(input.id, signal ?? ctx.closing));

// Procedures with which an external worker reports on an attempt. Each request includes the claim's fencing token, and
// a stale token is rejected with `JOB_LEASE_LOST`.

/** Stores the progress that is shown while the job runs, and appends lines to the job log. */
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

/** Completes a job. A repeated request returns the same response. */
const completeJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/complete',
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

/** Fails an attempt. The job's retry policy applies unless the failure is final or the job has a cancel request. */
const failJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/fail',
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

/** Releases a job. The attempt is not counted. */
const releaseJob = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/workers/{id}/jobs/{jobId}/release',
      summary: 'Release a claimed job back to the queue without counting an attempt',
      tag: 'jobs',
    },
    record: 'never',
  })
  .input(ReleaseJobInputSchema.strict())
  .output(JobSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.workers.end({ ...input, end: { kind: 'released' } }, signal ?? ctx.closing),
  );

// Procedures for worker registrations. They are not audited, because workers register and unregister automatically.

/** Registers a worker. The returned ID is valid until the lease expires. */
const registerWorker = operatorProcedure
  .meta({
    rest: { method: 'POST', path: '/v1/workers', status: 201, summary: 'Register an external worker', tag: 'jobs' },
    record: 'never',
  })
  .input(RegisterWorkerInputSchema.strict())
  .output(WorkerSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.workers.register(input, signal ?? ctx.closing));

/** Lists built-in and external workers with the jobs that each can run. */
const listWorkers = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/workers',
      summary: 'List built-in and external workers',
      tag: 'jobs',
    },
  })
  .input(ListWorkersInputSchema.strict())
  .output(ListWorkersOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.workers.list(input, signal ?? ctx.closing));

/** Unregisters a worker and releases its jobs without counting their attempts. */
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
  sync: syncWorker,
  claim: claimJobs,
  heartbeat,
  progress: reportProgress,
  complete: completeJob,
  fail: failJob,
  release: releaseJob,
});
