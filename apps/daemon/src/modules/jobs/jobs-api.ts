/**
 * Wraps the jobs service for API users. The wrapper rejects jobs that name an unknown replica or a forbidden command,
 * binds jobs to their resources, and explains in each queued job what the job is waiting for.
 */

import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { describeJobWait } from '@quorate/core/descriptions/job-wait';
import { AppError } from '@quorate/core/errors/app-error';
import { EXTERNAL_EFFECT_KINDS } from '@quorate/core/jobs/built-in-kinds';
import { isBuiltInKind } from '@quorate/core/jobs/job-class';
import { isStranded } from '@quorate/core/jobs/waits-for';
import { advice, step, stepsOf, type Wording } from '@quorate/core/steps/advice';
import type { ServiceContext } from '../../platform/context';
import type { ExternalWorkers } from './external-workers/external-workers';
import type { BatchItem, BatchResult } from './queue/accept-batch';
import type { JobsEngine } from './queue/engine';
import { mapAccepted, toItemRejection } from './queue/item-results';
import type { JobFactory } from './queue/job-factory';
import type { JobsService } from './queue/jobs-service';

/** The sources of the reasons why a job cannot start. */
export type WaitReasonSources = {
  /** `idleKinds` returns the job kinds that no worker runs, optionally for one queue. */
  readonly pendingWork: { readonly idleKinds: (queue?: string) => readonly string[] };
  /** The suspension state. `hold` is null unless the cluster is suspended. */
  readonly suspension: { readonly status: () => { readonly hold: unknown } };
};

/** Throws `INVALID_INPUT` if no member has this name. */
type RequireReplica = (name: string, signal: AbortSignal) => Promise<void>;

/** Creates a check that throws AppError `INVALID_INPUT` if no cluster member has the given name. */
export const createRequireReplica =
  ({ observer, etcd }: Pick<ServiceContext, 'observer' | 'etcd'>): RequireReplica =>
  async (name, signal) => {
    const names = observer.feed.get().members.flatMap((member) => (member.name === '' ? [] : [member.name]));
    // A replica may have joined since the last cluster status, so ask etcd as well.
    if (names.includes(name) || (await etcd.memberList({ signal })).some((member) => member.name === name)) return;
    throw new AppError('INVALID_INPUT', {
      message: `no member of this cluster is named ${name}`,
      hint: `Members: ${names.join(', ')}.`,
      data: { replica: name },
    });
  };

type RequireCommand = (
  jobs: readonly Pick<EnqueueJob, 'kind' | 'payload' | 'replica'>[],
  signal: AbortSignal,
) => Promise<void>;
type Checks = {
  readonly requireReplica: RequireReplica;
  readonly requireCommand: RequireCommand;
  readonly kinds: JobsEngine['kinds'];
  readonly bind: JobFactory['bind'];
};
const WORKERS_MAX = 200;
const COMMAND = 'command.run';

/**
 * Creates a check that throws AppError `INVALID_INPUT` for a command that no eligible replica allows, because every
 * attempt would fail. If any member has no registered worker, its allowed commands are unknown, so the job is accepted.
 */
export const createRequireCommand =
  (workers: Pick<ExternalWorkers, 'list'>, { observer }: Pick<ServiceContext, 'observer'>): RequireCommand =>
  async (jobs, signal) => {
    const requested = jobs.filter(({ kind }) => kind === COMMAND);
    if (requested.length === 0) return;
    const replicas = (await workers.list({ limit: WORKERS_MAX }, signal)).workers.filter(
      ({ type }) => type === 'replica',
    );
    if (observer.feed.get().members.some((member) => !replicas.some(({ name }) => name === member.name))) return;
    for (const { payload, replica } of requested) {
      const eligible = replicas.filter(({ name }) => replica === undefined || name === replica);
      if (eligible.some(({ commands }) => commands === null || commands.includes(String(payload['command'])))) continue;
      const allowed = [...new Set(eligible.flatMap(({ commands }) => commands ?? []))];
      throw new AppError('INVALID_INPUT', {
        message: `${replica === undefined ? 'no host allows' : `host ${replica} does not allow`} the command ${String(payload['command']).slice(0, 200)}`,
        hint: `Add the command to workers.commands in a host's configuration, and restart quorated there. ${allowed.length === 0 ? 'No commands are currently allowed' : `Currently allowed: ${allowed.join(', ')}`}.`,
      });
    }
  };

const toWaitFields = (reason: Wording | null): Pick<Job, 'waitsFor' | 'waitSteps'> => {
  const { steps } = stepsOf(reason);
  return { waitsFor: reason === null ? null : String(reason), ...(steps && { waitSteps: steps }) };
};

/** Returns the jobs service for API users. Jobs that Quorate enqueues internally bypass this wrapper. */
export const createJobsApi = (
  jobs: JobsService,
  {
    observer,
    pendingWork,
    restoreHold,
    suspension,
  }: Pick<ServiceContext, 'observer' | 'restoreHold'> & WaitReasonSources,
  { requireReplica, requireCommand, kinds, bind }: Checks,
): JobsService => {
  const getWaitReason = (job: Job): Wording | null => {
    if (job.phase !== 'queued') return null;
    if (suspension.status().hold !== null)
      return advice`an administrator to run ${step('take-over')}, because this cloned or restored cluster is suspended`;
    if (restoreHold.feed.get() !== null && (EXTERNAL_EFFECT_KINDS.includes(job.kind) || !isBuiltInKind(job.kind)))
      return advice`the end of the hold after a restore (see ${step('show-cluster-restore')})`;
    return describeJobWait(
      job,
      observer.feed.get().members,
      (kind) => !pendingWork.idleKinds(job.queue).includes(kind),
    );
  };
  const hasNoWorker = (work: Parameters<typeof isStranded>[0], queue: string): boolean =>
    isStranded(work, { members: observer.feed.get().members, idleKinds: pendingWork.idleKinds(queue) });
  const withCurrentState = (job: Job): Job => ({
    ...job,
    payload: kinds.get(job.kind)?.withCurrentName?.(job.payload) ?? job.payload,
    ...toWaitFields(getWaitReason(job)),
    ...(job.phase === 'queued' && hasNoWorker(job, job.queue) ? { isStranded: true } : {}),
  });
  const needsLookup = ({ kind, replica }: EnqueueJob): boolean =>
    replica !== undefined || kind === COMMAND || kinds.get(kind)?.binding !== undefined;
  const requireRunnable = async (requested: readonly EnqueueJob[], signal: AbortSignal): Promise<void> => {
    for (const replica of new Set(requested.flatMap((job) => job.replica ?? []))) await requireReplica(replica, signal);
    await requireCommand(requested, signal);
  };
  return {
    ...jobs,
    enqueue: async (requested, caller) => {
      if (!requested.some(needsLookup)) return jobs.enqueue(requested, caller);
      await requireRunnable(requested, caller.signal);
      return jobs.enqueue(await Promise.all(requested.map((job) => bind(job, caller.signal))), caller);
    },
    enqueueBatch: async (items, caller) => {
      const check = async (item: BatchItem): Promise<BatchItem> => {
        await requireRunnable([item.input], caller.signal);
        return { ...item, input: await bind(item.input, caller.signal) };
      };
      const checked = [];
      for (const item of items) checked.push(needsLookup(item.input) ? await check(item).catch(toItemRejection) : item);
      return mapAccepted<BatchItem, BatchResult>(checked, (accepted) => jobs.enqueueBatch(accepted, caller));
    },
    queues: async (signal) =>
      (await jobs.queues(signal)).map((queue) => ({ ...queue, idleKinds: [...pendingWork.idleKinds(queue.name)] })),
    show: async (id, signal) => withCurrentState(await jobs.show(id, signal)),
    list: async (input, signal) => {
      if (input.stranded && (input.phase ?? 'queued') !== 'queued') return { jobs: [], nextCursor: null };
      const page = await jobs.list(
        input.stranded ? { ...input, phase: 'queued', isOfClass: (record) => hasNoWorker(record, record.name) } : input,
        signal,
      );
      return { ...page, jobs: page.jobs.map(withCurrentState) };
    },
    tasks: async (filter, signal) => {
      const { active, failed, isPartial } = await jobs.tasks(filter, signal);
      return { active: active.map(withCurrentState), failed: failed.map(withCurrentState), isPartial };
    },
    watch: async function* (id, signal) {
      for await (const job of jobs.watch(id, signal)) yield withCurrentState(job);
    },
  };
};
