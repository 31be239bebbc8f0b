/**
 * The job queue engine of one replica. It combines the writer for new jobs, the queue cache, the dependency tracker and
 * the built-in worker, which it restarts whenever a worker session ends.
 */

import { builtInRule } from '@quorate/core/jobs/built-in-kinds';
import type { JobClass } from '@quorate/core/jobs/job-class';
import type { BudgetedProject } from '@quorate/core/projects/budgets';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import { createSharedLease } from '../../../platform/store/records';
import { type FenceOffset, NO_FENCE_OFFSET } from '../fencing/store';
import type { AnyJobKind } from '../job-kind';
import { type Backlog, createBacklog } from '../lifecycle/backlog';
import { createClassIds } from '../lifecycle/class-ids';
import { createDependents, type Dependents } from '../lifecycle/dependents';
import { createWriter, type Enqueuer } from '../lifecycle/enqueue';
import { type JobMetricsSink, NOOP_METRICS } from '../lifecycle/job-metrics';
import { createQueueCache, type QueueCache } from '../lifecycle/queue-cache';
import { createChannelMutex } from '../store/channel-mutex';
import { type PayloadVault, plaintextVault } from '../store/payload-vault';
import { formatWorkerId, type JobsEtcd } from '../store/worker-store';
import { createWriteChannel } from '../store/write-channel';
import { runWorkerSession, type WorkPass } from '../worker/worker';
import type { WorkerDeps } from '../worker/worker-deps';

/** The lease of long jobs, as a multiple of the worker's lease. */
const LONG_LEASE_FACTOR = 6;
const FAILURE_KEPT_SECONDS = 30 * 24 * 3_600;

export type EngineOptions = {
  readonly replica: string;
  readonly concurrency: number;
  /** The TTL of the worker's lease, in whole seconds. */
  readonly ttlSeconds: number;
  readonly kinds: readonly AnyJobKind[];
  /** The commands that `command.run` may run on this replica. They are published in the worker's registration. */
  readonly commands?: readonly string[];
};
export type EngineDeps = {
  /** Returns true while `work` must claim no job of a kind. Call `queueCache.changed` when that ends. */
  readonly isPaused?: (kind: AnyJobKind) => boolean;
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  /** Receives job metrics. By default, metrics are discarded. */
  readonly metrics?: JobMetricsSink;
  /** Encrypts secrets in payloads. By default, payloads are stored unchanged. */
  readonly vault?: PayloadVault;
  /** The fencing offset as last read. Null or absent means that none is stored. */
  readonly fenceOffset?: () => FenceOffset | null;
  readonly changes?: WorkerDeps['changes'];
  /** The budgets of the backlog and the history. By default, neither is limited in size. */
  readonly space?: WorkerDeps['space'];
  readonly admitOutput?: WorkerDeps['admitOutput'];
  readonly events?: WorkerDeps['events'];
  readonly generation?: WorkerDeps['generation'];
  /** Returns a project's budgets from memory. By default, every project has the default budgets. */
  readonly findProject?: (name: string) => BudgetedProject;
  /** Stops the engine immediately when it aborts. */
  readonly signal: AbortSignal;
};

export type JobsEngine = {
  readonly enqueuer: Enqueuer;
  readonly backlog: Backlog;
  readonly kinds: ReadonlyMap<string, AnyJobKind>;
  /** Adds job kinds. Call it before `work` and `workInternalOnly`. */
  readonly registerKinds: (kinds: readonly AnyJobKind[]) => void;
  readonly vault: PayloadVault;
  readonly generation?: WorkerDeps['generation'];
  readonly findProject: (name: string) => BudgetedProject;
  /** Returns the ID of a job class, and creates its record if needed. `only` holds the restrictions of the class. */
  readonly queueId: (queue: string, only?: Partial<Omit<JobClass, 'queue'>>) => Promise<string>;
  /** Returns true if this replica has already created the class of a kind for external workers. */
  readonly hasClass: (queue: string, kind: string) => boolean;
  /** Runs the worker until `stop` aborts, then releases its jobs and resolves. Never rejects. */
  readonly work: (stop: WorkPass) => Promise<void>;
  /** Like `work`, but runs only job kinds that access nothing outside the cluster. */
  readonly workInternalOnly: (stop: AbortSignal) => Promise<void>;
  /** The cached state of workers, queues and claimable jobs. */
  readonly queueCache: QueueCache;
  /** The tracker for job dependencies. */
  readonly dependents: Dependents;
  /** Receives the metrics of jobs on this replica, including the jobs of external workers. */
  readonly metrics: JobMetricsSink;
};

/** Returns a project that overrides no budget. */
export const withDefaultBudgets = (name: string): BudgetedProject => ({ name, spec: { budgets: {} } });

/**
 * Creates the function that runs worker sessions one after another, until `stop` aborts. `onSession` receives the ID of
 * each session for ordinary jobs.
 */
const createSessionRunner = (
  deps: Omit<WorkerDeps, 'kinds' | 'capacities'> & Pick<EngineDeps, 'signal'>,
  options: EngineOptions,
  onSession: (id: string) => void,
) => {
  const { clock, logger, random, signal } = deps;
  const capacities: WorkerDeps['capacities'] = new Set();
  const running = new Map<boolean, number>();
  const processId = randomHex(4);
  let sessionCount = 0;
  return async (stop: AbortSignal, kinds: JobsEngine['kinds'], isLong: boolean): Promise<void> => {
    const backoff = createBackoff({ baseMs: 200, maxMs: 5_000, random });
    const stopSignal = AbortSignal.any([stop, signal]);
    const setRunning = (count: number): void => {
      running.set(isLong, count);
      deps.metrics.running(count + (running.get(!isLong) ?? 0));
    };
    const sessionDeps = { ...deps, kinds, capacities, metrics: { ...deps.metrics, running: setRunning } };
    const { replica, concurrency, ttlSeconds, commands } = options;
    const lease = { isLong, ttlSeconds: isLong ? LONG_LEASE_FACTOR * ttlSeconds : ttlSeconds };
    while (!stopSignal.aborted) {
      const startedAt = clock.monotonic();
      try {
        // Worker IDs are never reused, so a worker that was fenced off cannot become valid again.
        sessionCount += 1;
        const id = formatWorkerId(replica, processId, sessionCount);
        if (!isLong) onSession(id);
        await runWorkerSession(
          sessionDeps,
          { id, replica, concurrency, commands, ...lease, shutdownSignal: signal },
          stop,
        );
      } catch (error) {
        if (!stopSignal.aborted) logger.warn({ err: error }, 'failed to register the job worker');
      }
      if (clock.monotonic() - startedAt > 10_000) backoff.reset();
      if (!stopSignal.aborted) await clock.sleep(backoff.next(), stopSignal).catch(() => undefined);
    }
  };
};

/** Creates the engine. No jobs run until `work` or `workInternalOnly` is called. */
export const createJobsEngine = (deps: EngineDeps, options: EngineOptions): JobsEngine => {
  const { etcd, clock, logger, random, signal, metrics = NOOP_METRICS, vault = plaintextVault } = deps;
  const { replica } = options;
  const kinds = new Map(options.kinds.map((kind) => [kind.kind, kind]));
  const failureLease = createSharedLease(etcd, FAILURE_KEPT_SECONDS);
  const channel = (index: number) => createWriteChannel(etcd, `${replica}-e${index}`);
  // Two shared channels are enough. More channels would only make each batch smaller.
  const channels = { shared: [0, 1].map(channel), separate: [2, 3, 4, 5].map(channel) };
  let workerId = '';
  const fenceOffset = () => deps.fenceOffset?.() ?? NO_FENCE_OFFSET;
  const queueCache = createQueueCache({ etcd, clock, logger, signal, fenceOffset }, () => workerId);
  const dependents = createDependents(
    { etcd, clock, logger, withChannel: createChannelMutex(createWriteChannel(etcd, `${replica}-d0`)) },
    signal,
  );
  const classIds = createClassIds({ etcd, clock, signal });
  const writer = createWriter({ etcd, channels, clock, signal, random, metrics, confirmClasses: classIds.confirm });

  const { findProject = withDefaultBudgets } = deps;
  const runSessions = createSessionRunner(
    { ...deps, failureLease, dependents, vault, queueCache, writer, metrics },
    options,
    (id) => {
      workerId = id;
    },
  );

  return {
    kinds,
    registerKinds: (added) => {
      for (const kind of added) kinds.set(kind.kind, kind);
    },
    vault,
    generation: deps.generation,
    queueCache,
    dependents,
    metrics,
    enqueuer: writer,
    backlog: createBacklog(deps),
    findProject,
    queueId: (queue, { kind = null, replica: target = null, project, isLong } = {}) =>
      classIds.get({ queue, kind, replica: target, project, isLong }),
    hasClass: (queue, kind) => classIds.has({ queue, kind, replica: null }),
    work: async (stop) => {
      const hasLongKinds = [...kinds.keys()].some((kind) => builtInRule(kind)?.isLong);
      const pausable = new Map([...kinds].map(([name, kind]) => [name, toPausable(kind, deps.isPaused)]));
      await Promise.all([runSessions(stop, pausable, false), hasLongKinds && runSessions(stop, pausable, true)]);
    },
    workInternalOnly: (stop) =>
      runSessions(
        stop,
        new Map([...kinds].map(([name, kind]) => [name, kind.isInternal ? kind : { ...kind, concurrency: 0 }])),
        false,
      ),
  };
};

/** Returns the kind with a concurrency of 0 while it is paused. The worker reads the limit before each claim. */
const toPausable = (kind: AnyJobKind, isPaused?: (kind: AnyJobKind) => boolean): AnyJobKind => ({
  ...kind,
  get concurrency() {
    return isPaused?.(kind) ? 0 : kind.concurrency;
  },
});
