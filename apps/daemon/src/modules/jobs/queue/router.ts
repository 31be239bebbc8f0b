// The tRPC procedures and REST routes for jobs.

import { canViewAllProjects } from '@quorate/core/access/project-access';
import {
  type JobLogMessage,
  JobLogMessageSchema,
  JobLogSchema,
  ReadJobLogInputSchema,
  WatchJobLogInputSchema,
} from '@quorate/core/api/job-log';
import {
  type Job,
  JobInputSchema,
  JobSchema,
  ListJobsInputSchema,
  ListJobsOutputSchema,
  ListQueuesOutputSchema,
  WaitForJobsInputSchema,
  WaitForJobsOutputSchema,
  WatchJobInputSchema,
} from '@quorate/core/api/jobs';
import { filterBySearch, SearchInputSchema } from '@quorate/core/api/search';
import {
  canReadKind,
  type JobOwnership,
  jobNotFoundError,
  requireCancelJob,
  requireChangeKind,
  requireReadJob,
} from '@quorate/core/jobs/job-access';
import { type TrackedEnvelope, tracked } from '@trpc/server';
import { t } from '../../../platform/rpc/init';
import { getReadAge, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import { includesOwner } from '../../../platform/rpc/project-scope';
import { streamUntil } from '../../../platform/rpc/stream';
import { enqueueBatch, enqueueJob, enqueueJobs } from './enqueue-router';
import { toItemError } from './item-results';
import { createJobOwnerLookup, type JobContext, requireReadJobs } from './job-permissions';
import type { JobsService } from './jobs-service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly jobs: JobsService;
  }
}

/** The kind of a job never changes, so it is safe to check it before the transaction that changes the job. */
const requireChangeJob = async (
  { actor, services, closing }: JobContext,
  id: string,
  signal: AbortSignal | undefined,
): Promise<void> => requireChangeKind(actor, (await services.jobs.show(id, signal ?? closing)).kind);

/** Cancels a queued job immediately. A running job is asked to stop, and may still be running in the response. */
const cancelJob = operatorProcedure
  .meta({
    project: {},
    countsAs: 'release',
    rest: {
      method: 'POST',
      path: '/v1/jobs/{id}/cancel',
      aliases: ['/v1/tasks/{id}/cancel'],
      status: 202,
      summary: 'Cancel a job that has not passed its commit point',
      tag: 'jobs',
    },
  })
  .input(JobInputSchema.strict())
  .output(JobSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const job = await ctx.services.jobs.show(input.id, signal ?? ctx.closing);
    const withOwner = await createJobOwnerLookup(ctx, signal);
    requireCancelJob(ctx.actor, withOwner(job));
    return ctx.services.jobs.cancel(input.id, signal ?? ctx.closing, ctx.idempotency);
  });

const retryJob = operatorProcedure
  .meta({
    rest: { method: 'POST', path: '/v1/jobs/{id}/retry', status: 202, summary: 'Retry a job immediately', tag: 'jobs' },
  })
  .input(JobInputSchema.strict())
  .output(JobSchema)
  .mutation(async ({ ctx, input, signal }) => {
    await requireChangeJob(ctx, input.id, signal);
    return ctx.services.jobs.retry(input.id, signal ?? ctx.closing, ctx.idempotency);
  });

const removeJob = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/jobs/{id}',
      summary: 'Delete a finished or quarantined job',
      tag: 'jobs',
    },
  })
  .input(JobInputSchema.strict())
  .output(JobSchema)
  .mutation(async ({ ctx, input, signal }) => {
    await requireChangeJob(ctx, input.id, signal);
    return ctx.services.jobs.remove(input.id, signal ?? ctx.closing);
  });

/** Returns one page of a job's log. */
const readJobLog = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/jobs/{id}/log',
      aliases: ['/v1/tasks/{id}/log'],
      summary: "Get a job's log, oldest line first",
      tag: 'jobs',
    },
  })
  .input(ReadJobLogInputSchema.strict())
  .output(JobLogSchema)
  .query(async ({ ctx, input, signal }) => {
    await requireReadJobs(ctx, [input.id], signal);
    return ctx.services.jobs.log(input, signal ?? ctx.closing);
  });

/** Streams a job's log. Each event ID is the number of the event's last line, so a client can resume on any replica. */
const watchJobLog = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/jobs/{id}/log/watch',
      summary: "Stream a job's log until the job finishes",
      tag: 'jobs',
      events: JobLogMessageSchema,
    },
  })
  .input(WatchJobLogInputSchema.strict())
  .subscription(async function* ({
    ctx,
    input,
    signal,
  }): AsyncGenerator<TrackedEnvelope<JobLogMessage>, void, unknown> {
    await requireReadJobs(ctx, [input.id], signal);
    const request = { id: input.id, after: Number(input.lastEventId ?? 0) };
    const messages = streamUntil({ closing: ctx.closing, signal }, (until) =>
      ctx.services.jobs.watchLog(request, until),
    );
    for await (const { seq, message } of messages) yield tracked(String(seq), JobLogMessageSchema.parse(message));
  });

const showJob = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/jobs/{id}',
      aliases: ['/v1/tasks/{id}'],
      summary: 'Get a job and its attempts',
      tag: 'jobs',
    },
  })
  .input(JobInputSchema.strict())
  .output(JobSchema)
  .query(async ({ ctx, input, signal }) => {
    const job = await ctx.services.jobs.show(input.id, signal ?? ctx.closing);
    const withOwner = await createJobOwnerLookup(ctx, signal);
    requireReadJob(ctx.actor, withOwner(job));
    return job;
  });

/** Lists jobs. A filtered page can hold fewer jobs than requested although more follow. */
const listJobs = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/jobs',
      aliases: ['/v1/tasks'],
      summary: 'List jobs, optionally filtered by phase, queue or kind',
      tag: 'jobs',
    },
  })
  .input(ListJobsInputSchema.strict())
  .output(ListJobsOutputSchema)
  .query(async ({ ctx, input, signal }) => {
    const withOwner = await createJobOwnerLookup(ctx, signal);
    const isVisible = (job: Job) =>
      canReadKind(ctx.actor, job.kind) && includesOwner(ctx.projects, withOwner(job).project);
    return {
      ...getReadAge(ctx, input),
      ...(await ctx.services.jobs.list({ ...input, isVisible }, signal ?? ctx.closing)),
    };
  });

const listQueues = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/queues',
      summary: 'List queues with the number of jobs in each phase',
      tag: 'jobs',
    },
  })
  .input(SearchInputSchema)
  .output(ListQueuesOutputSchema)
  .query(async ({ ctx, input, signal }) => {
    const all = await ctx.services.jobs.queues(signal ?? ctx.closing);
    return {
      queues: [
        ...filterBySearch(all, input?.search, ({ name, isPaused, idleKinds }) => [
          name,
          isPaused ? 'paused' : null,
          ...idleKinds,
        ]),
      ],
    };
  });

/** Streams a job's state. A reconnecting client first receives the current state, so event IDs are only a counter. */
const watchJob = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/jobs/{id}/watch',
      summary: "Stream a job's phase and progress until the job finishes",
      tag: 'jobs',
      events: JobSchema,
    },
  })
  .input(WatchJobInputSchema.strict())
  .subscription(async function* ({ ctx, input, signal }): AsyncGenerator<TrackedEnvelope<Job>, void, unknown> {
    // A project member must not be able to tell an evicted job from a hidden one.
    if (!canViewAllProjects(ctx.actor)) await requireReadJobs(ctx, [input.id], signal);
    const withOwner = await createJobOwnerLookup(ctx, signal);
    let count = 0;
    const jobs = streamUntil({ closing: ctx.closing, signal }, (until) => ctx.services.jobs.watch(input.id, until));
    for await (const job of jobs) {
      requireReadJob(ctx.actor, withOwner(job));
      count += 1;
      yield tracked(String(count), JobSchema.parse(job));
    }
  });

/** Long-polls for the outcomes of many jobs. It changes nothing, but the IDs are too long for the URL of a query. */
const waitForJobs = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'POST',
      path: '/v1/jobs/wait',
      summary: 'Wait until one of many jobs finishes, and get the results',
      tag: 'jobs',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(WaitForJobsInputSchema.strict())
  .output(WaitForJobsOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { actor, closing } = ctx;
    const withOwner = await createJobOwnerLookup(ctx, signal);
    const requireRead = (job: JobOwnership): void => requireReadJob(actor, withOwner(job));
    const output = await ctx.services.jobs.wait(input, { requireRead, signal: signal ?? closing, closing });
    // The caller's token may have been revoked during the wait.
    const rejection = ctx.recheck();
    if (rejection !== null) throw rejection;
    if (canViewAllProjects(actor)) return output;
    // The owner of an evicted job is unknown, so a project member gets the same error as for a hidden job.
    const rejected = output.rejected.map((item) =>
      item.error.code === 'JOB_EVICTED' ? { ...item, error: toItemError(jobNotFoundError(item.id)) } : item,
    );
    return { ...output, rejected };
  });

export const jobsRouter = t.router({
  enqueue: enqueueJob,
  enqueueMany: enqueueJobs,
  enqueueBatch,
  list: listJobs,
  queues: listQueues,
  show: showJob,
  watch: watchJob,
  wait: waitForJobs,
  log: readJobLog,
  watchLog: watchJobLog,
  cancel: cancelJob,
  retry: retryJob,
  remove: removeJob,
});
