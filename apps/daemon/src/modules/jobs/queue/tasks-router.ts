// The procedure for the dashboard's task list.

import type { Job } from '@quorate/core/api/jobs';
import { type Task, TaskSummarySchema } from '@quorate/core/api/tasks';
import { isAppError } from '@quorate/core/errors/app-error';
import { canReadKind, type JobCaller, type JobOwnership, requireCancelJob } from '@quorate/core/jobs/job-access';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { getTaskSubject } from '@quorate/core/tasks/task-jobs';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import { includesOwner } from '../../../platform/rpc/project-scope';
import { createJobOwnerLookup } from './job-permissions';

/** Lists the unfinished and recently failed jobs of the system queues that the caller may read. */
export const listTasks = viewerProcedure
  .meta({
    project: {},
    rest: {
      method: 'GET',
      path: '/v1/task-summary',
      status: 200,
      summary: 'List the unfinished and recently failed jobs that Quorate runs itself',
      tag: 'jobs',
    },
  })
  .output(TaskSummarySchema)
  .query(async ({ ctx, signal }) => {
    const { actor, projects } = ctx;
    const withOwner = await createJobOwnerLookup(ctx, signal);
    const isVisible = (job: Job) => canReadKind(actor, job.kind) && includesOwner(projects, withOwner(job).project);
    const filter = { includesProject: projects.includes, isVisible };
    const { active, failed, isPartial } = await ctx.services.jobs.tasks(filter, signal ?? ctx.closing);
    // The output schema removes the other fields of the job.
    const toTask = (job: Job): Task => ({
      ...job,
      subject: getTaskSubject(job),
      reason: job.error?.message ?? null,
      canCancel: job.isCancelable && !isJobSettled(job.phase) && mayCancel(actor, withOwner(job)),
    });
    return { active: active.map(toTask), failed: failed.map(toTask), isPartial };
  });

const mayCancel = (caller: JobCaller, job: JobOwnership): boolean => {
  try {
    requireCancelJob(caller, job);
    return true;
  } catch (error) {
    if (isAppError(error, 'FORBIDDEN')) return false;
    throw error;
  }
};
