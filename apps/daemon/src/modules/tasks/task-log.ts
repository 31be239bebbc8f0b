/** Collects the tasks that a caller may read: operations, the latest cluster restore, jobs and changes of VMs. */

import { canViewAllProjects } from '@quorate/core/access/project-access';
import { type Scope, scopeAllows } from '@quorate/core/access/role';
import { type Job, ListJobsInputSchema } from '@quorate/core/api/jobs';
import { isTaskOpen, type Task, type TaskList } from '@quorate/core/api/tasks';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isSystemQueue } from '@quorate/core/jobs/built-in-kinds';
import { canReadKind, type JobCaller, type JobOwnership, requireCancelJob } from '@quorate/core/jobs/job-access';
import { JobIdSchema } from '@quorate/core/jobs/job-id-schema';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import { advice, step } from '@quorate/core/steps/advice';
import { isTaskKind } from '@quorate/core/tasks/task-jobs';
import { createVisibilityTest } from '../../platform/events/router';
import { createOwnerLookup } from '../../platform/rpc/project-access';
import { includesOwner } from '../../platform/rpc/project-scope';
import type { ApiServices } from '../../platform/rpc/services';
import { createJobOwnerLookup, type JobContext, requireReadJobs } from '../jobs/queue/job-permissions';
import {
  describeEndedVmChange,
  describeJob,
  describeRestore,
  describeVmChange,
  isPartOfJob,
  VM_CHANGE_EVENTS,
} from './describe';

type TaskContext = JobContext & { readonly projects: NonNullable<Parameters<ApiServices['vms']['summary']>[1]> };

const RESULT_AGE_MS = 7 * 86_400_000;
const MAX_SUCCEEDED_JOBS = 20;

const hasQuorum = ({ services }: TaskContext): boolean => services.cluster.status().quorum.hasQuorum;
const mayRead = ({ actor }: TaskContext, scope: Scope): boolean => scopeAllows(actor.scopes, scope);

/** Lists the tasks that a replica knows without etcd. */
const listLocalTasks = async (ctx: TaskContext, signal: AbortSignal): Promise<Task[]> => {
  const { actor, services } = ctx;
  if (!canViewAllProjects(actor)) return [];
  const restore = mayRead(ctx, 'backups') ? (await services.restore.status(signal)).restore : null;
  const reclaim = mayRead(ctx, 'cluster') ? services.database.describeReclaim() : null;
  return [restore && describeRestore(restore, actor), reclaim].filter((task) => task !== null);
};

const listOperations = async (ctx: TaskContext, signal: AbortSignal): Promise<Task[]> => {
  const { actor, projects, services } = ctx;
  if (canViewAllProjects(actor)) return services.operations.list(actor, signal);
  const getOwner = await createOwnerLookup(ctx, signal);
  return services.operations.list(actor, signal, (project, atMs) => includesOwner(projects, getOwner(project, atMs)));
};

const listJobs = async (ctx: TaskContext, withSucceeded: boolean, signal: AbortSignal): Promise<TaskList> => {
  const { actor, projects, services } = ctx;
  if (!mayRead(ctx, 'jobs')) return { items: [], isPartial: false };
  const withOwner = await createJobOwnerLookup(ctx, signal);
  const isVisible = (job: Job): boolean =>
    isTaskKind(job.kind) && canReadKind(actor, job.kind) && includesOwner(projects, withOwner(job).project);
  const { active, failed, isPartial } = await services.jobs.tasks(
    { includesProject: projects.includes, isVisible },
    signal,
  );
  const query = ListJobsInputSchema.parse({ phase: 'succeeded', limit: MAX_SUCCEEDED_JOBS });
  const isOfClass = ({ kind, name }: QueueRecord): boolean => kind === undefined && isSystemQueue(name);
  const succeeded = withSucceeded
    ? await services.jobs.list({ ...query, isOfClass, isVisible }, signal)
    : { jobs: [], nextCursor: null };
  // A job that has just succeeded can be in both lists.
  const jobs = new Map([...active, ...failed, ...succeeded.jobs].map((job) => [job.id, job]));
  const items = [...jobs.values()].map((job) => describeJob(job, mayCancelJob(actor, withOwner(job))));
  return { items, isPartial, hasOlderResults: succeeded.nextCursor !== null };
};

const listVmChanges = async (ctx: TaskContext, signal: AbortSignal): Promise<TaskList> => {
  if (!mayRead(ctx, 'vms')) return { items: [], isPartial: false };
  const { tasks, taskCount } = await ctx.services.vms.summary(signal, ctx.projects);
  return { items: tasks.map(describeVmChange), isPartial: taskCount > tasks.length };
};

const listEndedVmChanges = async (ctx: TaskContext, signal: AbortSignal): Promise<Task[]> => {
  if (!mayRead(ctx, 'vms')) return [];
  const type = Object.keys(VM_CHANGE_EVENTS).join(',');
  const isVisible = await createVisibilityTest(ctx, signal);
  const { events } = await ctx.services.events.list({ type, limit: MAX_SUCCEEDED_JOBS, isVisible }, signal);
  return events.map(describeEndedVmChange);
};

/** Lists the open tasks and the recent results. Without quorum, only a restore can be listed. */
export const listTasks = async (
  ctx: TaskContext,
  { succeededJobs }: { readonly succeededJobs: boolean },
  signal: AbortSignal,
): Promise<TaskList> => {
  const local = await listLocalTasks(ctx, signal);
  if (!hasQuorum(ctx)) return { items: arrange(local), isPartial: true };
  const [operations, jobs, changes, endedChanges] = await Promise.all([
    listOperations(ctx, signal),
    listJobs(ctx, succeededJobs, signal),
    listVmChanges(ctx, signal),
    succeededJobs ? listEndedVmChanges(ctx, signal) : [],
  ]);
  const withoutJob = endedChanges.filter((change) => !jobs.items.some((job) => isPartOfJob(change, job)));
  const items = arrange([...local, ...operations, ...jobs.items, ...changes.items, ...withoutJob]);
  const hasOlderResults = jobs.hasOlderResults === true || endedChanges.length === MAX_SUCCEEDED_JOBS;
  return { items, isPartial: jobs.isPartial || changes.isPartial, hasOlderResults };
};

const arrange = (tasks: readonly Task[]): Task[] => {
  const nowMs = Date.now();
  const getEndMs = ({ endedAt }: Task): number => (endedAt === null ? nowMs : Date.parse(endedAt));
  const results = tasks.filter((task) => !isTaskOpen(task) && nowMs - getEndMs(task) < RESULT_AGE_MS);
  return [...tasks.filter(isTaskOpen), ...results.sort((a, b) => getEndMs(b) - getEndMs(a))];
};

/**
 * Returns a task by its ID, or the latest operation of a kind.
 *
 * @throws AppError `NOT_FOUND`, `FORBIDDEN` for a job that the caller may not read, and the errors of etcd reads.
 */
export const getTask = async (ctx: TaskContext, id: string, signal: AbortSignal): Promise<Task> => {
  const readJob = () => findJob(ctx, id, signal);
  // Clients poll their task, so the restore's status, which asks the other replicas, comes first only without quorum.
  const sources = hasQuorum(ctx) ? [listOperations, readJob, listLocalTasks] : [listLocalTasks, listOperations];
  for (const list of [...sources, async () => (await listVmChanges(ctx, signal)).items]) {
    const task = (await list(ctx, signal)).find((other) => other.id === id || other.kind === id);
    if (task !== undefined) return task;
  }
  throw new AppError('NOT_FOUND', {
    message: `there is no task ${id}`,
    hint: advice`Run ${step('list-tasks')} to see the tasks.`,
  });
};

/** Returns a list with the job, or an empty one. */
const findJob = async (ctx: TaskContext, id: string, signal: AbortSignal): Promise<Task[]> => {
  if (!JobIdSchema.safeParse(id).success || !mayRead(ctx, 'jobs')) return [];
  try {
    await requireReadJobs(ctx, [id], signal);
    const job = await ctx.services.jobs.show(id, signal);
    return [describeJob(job, mayCancelJob(ctx.actor, (await createJobOwnerLookup(ctx, signal))(job)))];
  } catch (error) {
    if (isAppError(error, 'NOT_FOUND')) return [];
    throw error;
  }
};

const mayCancelJob = (caller: JobCaller, job: JobOwnership): boolean => {
  try {
    requireCancelJob(caller, job);
    return true;
  } catch (error) {
    if (isAppError(error, 'FORBIDDEN')) return false;
    throw error;
  }
};
