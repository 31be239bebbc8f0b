/**
 * Tracks pending work for the health checks: jobs and schedules that are bound to one replica, job kinds without a
 * worker, failed jobs, and rejoin requests that await approval. All getters return the result of the last poll.
 */

import type { HealthCheckFacts } from '@quorate/core/health/catalog';
import { getDatabaseBudgets } from '@quorate/core/health/database-space';
import type { HealthView } from '@quorate/core/health/health-view';
import type { SettledJob } from '@quorate/core/jobs/settled-job';
import type { BoundWork } from '@quorate/core/jobs/waits-for';
import type { RejoinRecord } from '@quorate/core/join/rejoin';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { findHighKeyShare, type KeyShare } from '../../../platform/idempotency/budget';
import type { SchedulesStore } from '../../jobs/schedules/store';
import { getBacklog, sumUserBacklog } from '../../jobs/store/history-store';
import { createQueuesReader, type QueueCounts, sumClasses } from '../../jobs/store/read-store';
import { readFailures } from '../../jobs/store/settled-store';
import { readClaims, readWorkerList } from '../../jobs/store/worker-store';
import type { WithJobsStores } from '../../jobs/stores';
import type { WithClusterStores } from '../stores';
import { createWaitingJobsTracker, type WaitingJobsDeps } from './waiting-jobs';

type JobBacklog = NonNullable<HealthView['jobBacklog']> | null;

export type PendingWorkDeps = WaitingJobsDeps & {
  readonly schedules: Pick<SchedulesStore, 'follow'>;
  readonly queues: (signal: AbortSignal) => Promise<readonly QueueCounts[]>;
  /** The budget of the users' unfinished jobs. By default, there is none. */
  readonly backlogLimitBytes?: number;
  /** Returns the share of the idempotency budget that is nearly full, or null. */
  readonly highKeyShare?: () => Promise<KeyShare | null>;
  readonly rejoins: (signal: AbortSignal) => Promise<readonly RejoinRecord[]>;
  /** Returns the failed jobs that are the latest jobs of their recurring work. */
  readonly failures: (signal: AbortSignal) => Promise<readonly SettledJob[]>;
};

/** The cached state of the cluster's pending work. */
export type PendingWorkMonitor = {
  /** Returns the kinds of ready jobs that no worker runs, optionally only for one queue. */
  readonly idleKinds: (queue?: string) => readonly string[];
  /**
   * Returns the work that is bound to each replica, whether or not that replica is a member, and the job kinds that
   * have had no worker for a while.
   */
  readonly boundWork: () => readonly BoundWork[];
  readonly failedJobs: () => Pick<HealthCheckFacts, 'JOBS_FAILING' | 'JOBS_STALLED'>;
  /** Returns the backlog if it is nearly full, and otherwise null. */
  readonly highBacklog: () => JobBacklog;
  /** Returns a share of the idempotency budget that is nearly full, and otherwise null. */
  readonly highKeyShare: () => KeyShare | null;
  /** Returns true if ready jobs are held back, even if that is not reported yet. */
  readonly hasWaits: () => boolean;
  /** Returns the total number of active schedules and waiting jobs. */
  readonly all: () => { readonly schedules: number; readonly jobs: number };
  /** Returns the rejoin requests that have been neither approved nor rejected. */
  readonly rejoins: () => readonly Pick<RejoinRecord, 'name' | 'reason' | 'requestedAtMs'>[];
  /**
   * Watches the schedules until the signal is aborted. Rejects if the watch fails, and the caller must then call it
   * again.
   */
  readonly follow: (signal: AbortSignal) => Promise<void>;
  /** Reads the queues and the rejoin requests once. */
  readonly poll: (signal: AbortSignal) => Promise<void>;
};

const WAITING_PHASES = ['queued', 'scheduled', 'retrying'] as const;
/** The poll interval for jobs and rejoin requests. Schedules are tracked with a watch instead. */
const POLL_INTERVAL_MS = 10_000;
const REWATCH_DELAY_MS = 1_000;
const HIGH_BACKLOG_RATIO = 0.8;

export const createPendingWorkMonitor = (deps: PendingWorkDeps): PendingWorkMonitor => {
  /** Maps the name of each active schedule to the replica that it is bound to, or to null. */
  const scheduled = new Map<string, string | null>();
  const failed = createFailureTracker(deps);
  let waiting = 0;
  let backlog: JobBacklog = null;
  let keyShare: KeyShare | null = null;
  let jobs: ReadonlyMap<string, number> = new Map();
  let rejoins: readonly RejoinRecord[] = [];
  const waits = createWaitingJobsTracker(deps);
  return {
    idleKinds: waits.idleKinds,
    hasWaits: waits.hasWaits,
    boundWork: () => [
      ...[...new Set([...scheduled.values(), ...jobs.keys()])]
        .filter((replica) => replica !== null)
        .toSorted()
        .map((replica) => ({
          replica,
          schedules: [...scheduled].flatMap(([name, boundReplica]) => (boundReplica === replica ? [name] : [])).sort(),
          waitingJobs: jobs.get(replica) ?? 0,
        })),
      ...waits.withoutWorker(),
    ],
    failedJobs: () => ({ ...failed.get(), JOBS_STALLED: waits.stalled() }),
    highBacklog: () => backlog,
    highKeyShare: () => keyShare,
    all: () => ({ schedules: scheduled.size, jobs: waiting }),
    rejoins: () => rejoins,
    follow: async (signal) => {
      scheduled.clear();
      failed.bySchedule.clear();
      for await (const { name, found } of deps.schedules.follow(signal)) {
        const schedule = found?.stored?.value;
        if (schedule === undefined || schedule.isPaused) scheduled.delete(name);
        else scheduled.set(name, schedule.job.replica ?? null);
        if (!schedule?.problem || schedule.isPaused) failed.bySchedule.delete(name);
        else failed.bySchedule.set(name, { kind: schedule.job.kind, reason: schedule.problem.message });
      }
    },
    poll: async (signal) => {
      const [queues, rejoinRecords] = await Promise.all([deps.queues(signal), deps.rejoins(signal)]);
      waiting = queues.reduce((sum, { counts }) => sum + countWaiting(counts), 0);
      jobs = countWaitingByReplica(queues);
      backlog = findHighBacklog(queues, deps.backlogLimitBytes ?? Number.POSITIVE_INFINITY);
      rejoins = rejoinRecords.filter(({ state }) => state === 'waiting');
      await Promise.all([waits.poll(queues, signal), failed.poll(queues, signal)]);
      keyShare = (await deps.highKeyShare?.()) ?? null;
    },
  };
};

/** Collects the facts about failed jobs. `bySchedule` holds the schedules that could not create their latest job. */
const createFailureTracker = ({ failures }: Pick<PendingWorkDeps, 'failures'>) => {
  const bySchedule = new Map<string, { readonly kind: string; readonly reason: string }>();
  let jobs: HealthCheckFacts['JOBS_FAILING'] = [];
  let quarantined: HealthCheckFacts['JOBS_FAILING'] = [];
  return {
    bySchedule,
    poll: async (queues: readonly QueueCounts[], signal: AbortSignal): Promise<void> => {
      quarantined = sumClasses(queues).flatMap(({ record, counts }) =>
        counts.quarantined > 0 ? [{ queue: record.name, quarantined: counts.quarantined }] : [],
      );
      jobs = (await failures(signal)).map(({ id, kind, createdBy, reason }) => {
        const schedule = /^schedule:([^/]+)/.exec(createdBy)?.[1] ?? null;
        return { kind, schedule, jobId: id, reason };
      });
    },
    get: () => ({
      JOBS_FAILING: [
        ...jobs,
        ...[...bySchedule].map(([schedule, problem]) => ({ ...problem, schedule, jobId: null })),
        ...quarantined,
      ],
    }),
  };
};

const findHighBacklog = (queues: readonly QueueCounts[], limitBytes: number): JobBacklog => {
  const bytes = sumUserBacklog(queues);
  if (bytes < HIGH_BACKLOG_RATIO * limitBytes) return null;
  const [largest] = sumClasses(queues).toSorted((left, right) => getBacklog(right) - getBacklog(left));
  return { bytes, limitBytes, largestQueue: largest?.record.name ?? '' };
};

const countWaiting = (counts: QueueCounts['counts']): number =>
  WAITING_PHASES.reduce((sum, phase) => sum + counts[phase], 0);

const countWaitingByReplica = (queues: readonly QueueCounts[]): ReadonlyMap<string, number> => {
  const sums = new Map<string, number>();
  for (const { record, counts } of queues) {
    const waiting = countWaiting(counts);
    if (record.replica !== undefined && waiting > 0)
      sums.set(record.replica, (sums.get(record.replica) ?? 0) + waiting);
  }
  return sums;
};

/** Creates the pending work monitor on the replica's stores. It is empty until `startPendingWorkLoops` is called. */
export const createPendingWorkService = ({
  clock,
  config,
  etcd,
  stores,
}: Pick<ServiceContext, 'clock' | 'config' | 'etcd'> & WithClusterStores & WithJobsStores): PendingWorkMonitor =>
  createPendingWorkMonitor({
    schedules: stores.schedules,
    queues: createQueuesReader(etcd),
    backlogLimitBytes: getDatabaseBudgets(config.etcd.quota_backend_bytes).jobBacklog,
    highKeyShare: () => findHighKeyShare(etcd, getDatabaseBudgets(config.etcd.quota_backend_bytes).idempotency),
    rejoins: (signal) => stores.rejoins.list({ signal }),
    failures: (signal) => readFailures(etcd, signal),
    workers: (signal) => readWorkerList(etcd, signal),
    claims: async (signal) => (await readClaims(etcd, {}, signal)).claims,
    now: () => clock.now(),
  });

/** Starts the poll loop and the schedule watch, which run until the context's signal is aborted. */
export const startPendingWorkLoops = ({
  logger,
  observer,
  signal,
  pendingWork,
}: Pick<ServiceContext, 'logger' | 'observer' | 'signal'> & { readonly pendingWork: PendingWorkMonitor }): void => {
  // Polls must not pause while jobs are held back, because consecutive polls are counted.
  const pause = { until: observer.changes, unless: pendingWork.hasWaits };
  runLoop({ name: 'pending work check', everyMs: POLL_INTERVAL_MS, pause, signal, logger, run: pendingWork.poll });
  runLoop({ name: 'replica-bound schedules', everyMs: REWATCH_DELAY_MS, signal, logger, run: pendingWork.follow });
};
