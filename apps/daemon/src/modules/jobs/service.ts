/**
 * Starts the job queue of a replica and connects its parts. The built-in worker runs while the replica is serving, and
 * releases its jobs before etcd stops.
 */

import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { EXTERNAL_EFFECT_KINDS } from '@quorate/core/jobs/built-in-kinds';
import { splitList } from '@quorate/core/text/address';
import { createLatch } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { ServiceContext } from '../../platform/context';
import { awaitsNodes, type Hold } from '../../platform/restore-hold';
import { createExternalWorkers } from './external-workers/external-workers';
import type { Fencing } from './fencing/service';
import type { AnyJobKind, DeclaredJobKind } from './job-kind';
import { createJobsApi, createRequireCommand, createRequireReplica, type WaitReasonSources } from './jobs-api';
import type { JobMetricsSink } from './lifecycle/job-metrics';
import { createJobsEngine, type JobsEngine, withDefaultBudgets } from './queue/engine';
import { createJobFactory } from './queue/job-factory';
import { createJobsService, type JobsService } from './queue/jobs-service';
import { createQueueSettings } from './queue/queue-settings';
import { createSpaceCheck } from './queue/space-check';
import { createPayloadVault } from './store/payload-vault';

const LEASE_MIN_SECONDS = 2;
/** The shutdown deadline. Handlers get five seconds to stop, and then their jobs are released. */
const SHUTDOWN_DEADLINE_MS = 9_000;

type JobQueueContext = Pick<
  ServiceContext,
  | 'clock'
  | 'closer'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'proxySettings'
  | 'restoreHold'
  | 'self'
  | 'signal'
  | 'space'
  | 'untilServing'
> &
  WaitReasonSources & {
    /** Receives the job metrics of this replica. */
    readonly jobMetrics: JobMetricsSink;
    readonly fencing: Pick<Fencing, 'current' | 'ready'>;
    /** `lineage` resolves once it is known whether the cluster is suspended. */
    readonly suspension: { readonly lineage: (signal: AbortSignal) => Promise<unknown> };
  };

/** Enqueues one job. Callers with the same `identity` share idempotency keys. */
export type EnqueueOne = (
  job: EnqueueJob,
  caller: {
    readonly by: string;
    readonly identity: string;
    readonly idempotencyKey: string | null;
    readonly signal: AbortSignal;
  },
) => Promise<{ readonly job: Job; readonly isNew: boolean }>;

/**
 * Creates the job queue. Its worker waits for `start`, so that other modules can first use the queue to build their job
 * kinds.
 */
export const startJobQueue = (context: JobQueueContext) => {
  const { clock, config, etcd, observer, signal } = context;
  const { workers } = config;
  const replica = context.self().name;
  const vault = createPayloadVault({ key: context.clusterKey });
  let findProject = withDefaultBudgets;
  const engine = createEngine(context, { vault, findProject: (name) => findProject(name) });
  const started = createLatch<true>();
  if (workers.enabled) {
    const stopping = new AbortController();
    const stopSignal = AbortSignal.any([stopping.signal, signal]);
    // Wait for a reliable clock, so that delayed jobs do not start at the wrong time.
    const work = async (): Promise<void> => {
      await started.wait(stopSignal);
      await clock.settled(stopSignal);
      await context.suspension.lineage(stopSignal);
      // Once the replica is serving, it knows whether it is in maintenance mode.
      await context.untilServing(stopSignal);
      await context.fencing.ready(stopSignal);
      // A suspended cluster runs only internal job kinds. During maintenance, no worker runs on this replica.
      const workUntil = (drained: AbortSignal) => {
        const until = (other: AbortSignal) => AbortSignal.any([other, drained]);
        return context.gate.isOpen()
          ? context.gate.during(until(stopping.signal), engine.work)
          : context.gate.whileClosed(until(stopSignal), engine.workInternalOnly);
      };
      while (!stopSignal.aborted) await runOutsideMaintenance(observer, workUntil, stopSignal);
    };
    const workerDone = work().catch(
      warnAndContinue(context.logger, 'the job worker has stopped', { signal: stopSignal }),
    );
    context.closer.push(
      'jobs',
      () => {
        stopping.abort();
        return workerDone;
      },
      { deadlineMs: SHUTDOWN_DEADLINE_MS },
    );
  }
  const { admitJobs, admitOutput } = createSpaceCheck(context.space);
  const jobs = createJobsService({
    etcd,
    clock,
    engine,
    replica,
    admitJobs,
  });
  const canClaim = () =>
    context.gate.isOpen() && context.fencing.current() !== null && context.restoreHold.feed.get() === null;
  const checks = { canClaim, admitOutput };
  const external = createExternalWorkers({ etcd, clock, random: Math.random, engine, replica, signal, ...checks });
  // Wake the workers that found nothing to claim before the fencing offset was known, or during a hold.
  for (const until of [context.fencing.ready, context.restoreHold.untilNodesReported, context.restoreHold.untilEnded])
    until(signal).then(engine.queueCache.changed, () => undefined);
  const requireReplica = createRequireReplica(context);
  const requireCommand = createRequireCommand(external, context);
  const admitJob = (job: EnqueueJob) => admitJobs([job], signal);
  const jobFactory = createJobFactory({ engine, service: jobs, etcd, clock, admitJob });
  const api = createJobsApi(jobs, context, {
    requireReplica,
    requireCommand,
    kinds: engine.kinds,
    bind: jobFactory.bind,
  });
  // A background loop may enqueue in its first iteration, before `start` has registered the job's kind.
  const enqueueInternal: EnqueueOne = async (job, caller) => {
    await started.wait(caller.signal);
    return createEnqueueOne(jobs)(job, caller);
  };
  return {
    /** The jobs service for API users. */
    jobs: api,
    workers: external,
    queues: createQueueSettings({ etcd, clock }),
    /** Enqueues one job on behalf of a user, with the API's replica and command checks. */
    enqueueFor: createEnqueueOne(api),
    /** Enqueues one job for Quorate itself, without those checks. */
    enqueueInternal,
    /** Creates jobs for schedules and VM tasks, which add their own operations to the transaction. */
    jobFactory,
    requireReplica,
    /** Sets the source of the projects' budgets. */
    setProjects: (find: JobsEngine['findProject']): void => {
      findProject = find;
    },
    /** Registers the job kinds of all modules and lets the worker begin. Call it once, before the API is served. */
    start: (kinds: readonly DeclaredJobKind[]): void => {
      engine.registerKinds(kinds);
      started.resolve(true);
    },
  };
};
export type JobQueue = ReturnType<typeof startJobQueue>;

/** A site restore runs before the nodes have reported, because it confirms that the lost nodes are off. */
const isPausedByHold = (hold: Hold | null | undefined, { kind, isInternal }: AnyJobKind): boolean => {
  if (hold === null || isInternal || kind === 'backup.site-restore') return false;
  return hold === undefined || awaitsNodes(hold) || EXTERNAL_EFFECT_KINDS.includes(kind);
};

const createEngine = (context: JobQueueContext, deps: Pick<JobsEngine, 'findProject' | 'vault'>): JobsEngine => {
  const { clock, config, etcd, events, observer, signal } = context;
  return createJobsEngine(
    {
      ...deps,
      etcd,
      clock,
      events,
      generation: context.generation,
      logger: context.logger.child({ component: 'jobs' }),
      random: Math.random,
      signal,
      metrics: context.jobMetrics,
      fenceOffset: context.fencing.current,
      isPaused: (kind) => isPausedByHold(context.restoreHold.feed.get(), kind),
      changes: observer.changes,
      space: context.space,
      admitOutput: createSpaceCheck(context.space).admitOutput,
    },
    {
      replica: context.self().name,
      concurrency: config.workers.concurrency,
      // A joining replica receives the cluster settings only after the engine was created.
      get ttlSeconds() {
        return Math.max(LEASE_MIN_SECONDS, Math.ceil(config.workers.lease / 1_000));
      },
      kinds: [],
      commands: splitList(config.workers.commands),
    },
  );
};

/**
 * Waits until this replica is not in maintenance mode, then runs `work`. `drained` aborts when maintenance mode starts.
 */
const runOutsideMaintenance = async (
  { feed }: JobQueueContext['observer'],
  work: (drained: AbortSignal) => Promise<unknown>,
  signal: AbortSignal,
): Promise<void> => {
  const waitForMaintenance = async (isInMaintenance: boolean, abortSignal: AbortSignal): Promise<boolean> => {
    for await (const { members } of feed.watch(abortSignal))
      if (members.some(({ isSelf, maintenance }) => isSelf && maintenance !== null) === isInMaintenance) return true;
    return false;
  };
  if (!(await waitForMaintenance(false, signal))) return;
  const drained = new AbortController();
  const done = new AbortController();
  void waitForMaintenance(true, done.signal).then(
    (isMarked) => isMarked && drained.abort(new AppError('STOPPING', { message: 'this host is in maintenance mode' })),
  );
  try {
    await work(drained.signal);
  } catch (error) {
    if (!drained.signal.aborted) throw error;
  } finally {
    done.abort();
  }
};

const createEnqueueOne =
  ({ enqueue }: Pick<JobsService, 'enqueue'>): EnqueueOne =>
  async (job, caller) => {
    const [accepted] = await enqueue([job], caller);
    if (accepted === undefined)
      throw new AppError('INTERNAL', { message: 'the job queue returned no result for an enqueued job' });
    return accepted;
  };
