/** Opens the job queue: its engine works while this replica serves, and hands back what it has before etcd stops. */
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { itemsIn } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import { hasRoomForJobs } from '@quorate/core/health/database-room';
import type { EtcdStatus } from '@quorate/etcd/api';
import { createLatch } from '@quorate/kit/abort';
import type { Here } from '../../../platform/context';
import { createExternalWorkers } from '../external-workers/external-workers';
import type { Fencing } from '../fencing/service';
import type { DeclaredJobKind } from '../job-kind';
import { createJobsIndex } from '../store/search-index';
import type { JobNotes } from '../worker/job-notes';
import { createJobsEngine } from './engine';
import { createRequireCommand, createRequireReplica, jobsForPeople, type Waiting } from './for-people';
import { createJobMaker } from './job-maker';
import { createJobsService, type JobsService } from './jobs-service';
import { createPayloadVault } from './payload-vault';
import { createQueueSettings } from './queue-settings';

const LEASE_MIN_SECONDS = 2;
/** Handlers get five seconds to end; then what they had is handed back. */
const HAND_BACK_MS = 9_000;

type JobsHere = Pick<
  Here,
  | 'clock'
  | 'closer'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'gate'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'proxySettings'
  | 'self'
  | 'signal'
  | 'untilServing'
> &
  Waiting & {
    /** Hears what happens to jobs here. */
    readonly jobNotes: JobNotes;
    readonly fencing: Pick<Fencing, 'current' | 'ready'>;
    /** `lineage`: resolves when it is known whether this cluster acts outwards. */
    readonly outward: { readonly lineage: (signal: AbortSignal) => Promise<unknown> };
  };

/** Has one job done. `identity`: whose idempotency keys it shares. */
export type EnqueueOne = (
  job: EnqueueJob,
  asking: {
    readonly by: string;
    readonly identity: string;
    readonly idempotencyKey: string | null;
    readonly signal: AbortSignal;
  },
) => Promise<{ readonly job: Job; readonly isNew: boolean }>;

/** Creates the queue. Its worker waits for `start`, so that higher modules can use the queue to build their job kinds. */
export const openJobsRoom = (here: JobsHere) => {
  const { clock, config, etcd, observer, signal } = here;
  const { workers } = config;
  const replica = here.self().name;
  const vault = createPayloadVault({ key: here.clusterKey });
  const engine = createJobsEngine(
    {
      etcd,
      clock,
      logger: here.logger.child({ component: 'jobs' }),
      random: Math.random,
      signal,
      notes: here.jobNotes,
      vault,
      fenceOffset: here.fencing.current,
      calm: observer.calm,
    },
    {
      replica,
      concurrency: workers.concurrency,
      ttlSeconds: Math.max(LEASE_MIN_SECONDS, Math.ceil(workers.lease / 1_000)),
      kinds: [],
      commands: itemsIn(workers.commands),
    },
  );
  const started = createLatch<true>();
  if (workers.enabled) {
    const stopping = new AbortController();
    // Jobs that wait for their time must not begin by a clock that is wrong.
    const work = async (): Promise<void> => {
      const over = AbortSignal.any([stopping.signal, signal]);
      await started.wait(over);
      await clock.settled(over);
      await here.outward.lineage(over);
      // By then it knows whether it is under maintenance.
      await here.untilServing(over);
      await here.fencing.ready(over);
      // Without a worker nobody claims, for workers from outside neither.
      const workUntil = (drained: AbortSignal) => {
        const until = (other: AbortSignal) => AbortSignal.any([other, drained]);
        return here.gate.isOpen()
          ? here.gate.during(until(stopping.signal), engine.work)
          : here.gate.whileClosed(until(over), engine.workInward);
      };
      while (!over.aborted) await outsideMaintenance(observer, workUntil, over);
    };
    const worked = work().catch(() => undefined);
    here.closer.push(
      'jobs',
      () => {
        stopping.abort();
        return worked;
      },
      { deadlineMs: HAND_BACK_MS },
    );
  }
  const requireRoom = createRoomForJobs(observer.etcdStatus, config.etcd.quota_backend_bytes);
  const jobs = createJobsService({
    etcd,
    clock,
    engine,
    replica,
    index: createJobsIndex({ etcd, logger: here.logger, signal }),
    requireRoom,
  });
  const mayGoOut = () => here.gate.isOpen() && here.fencing.current() !== null;
  const external = createExternalWorkers({ etcd, clock, random: Math.random, engine, replica, signal, mayGoOut });
  // Wake the external workers that called before the fencing offset was known.
  here.fencing.ready(signal).then(engine.board.changed, () => undefined);
  const requireReplica = createRequireReplica(here);
  const forPeople = jobsForPeople(jobs, here, { requireReplica, requireCommand: createRequireCommand(external, here) });
  // A background loop may enqueue in its first turn, before `start` has registered the job's kind.
  const enqueueOwn: EnqueueOne = async (job, asking) => {
    await started.wait(asking.signal);
    return enqueueOneIn(jobs)(job, asking);
  };
  return {
    /** As people ask the queue. */
    jobs: forPeople,
    workers: external,
    queues: createQueueSettings({ etcd, clock }),
    /** Has one job done for somebody, checked as all that people ask for. */
    enqueueFor: enqueueOneIn(forPeople),
    /** The same for Quorate itself, which knows its replicas. */
    enqueueOwn,
    /** For schedules, which make jobs in transactions of their own. */
    maker: createJobMaker({ engine, service: jobs, etcd, clock }),
    requireReplica,
    /** Registers the job kinds of all modules and lets the worker begin. Call it once, before the API is served. */
    start: (kinds: readonly DeclaredJobKind[]): void => {
      engine.registerKinds(kinds);
      started.resolve(true);
    },
  };
};
export type JobQueue = ReturnType<typeof openJobsRoom>;

/** Waits while this replica is under maintenance, then works; `drained` aborts when that begins. */
const outsideMaintenance = async (
  { feed }: JobsHere['observer'],
  work: (drained: AbortSignal) => Promise<unknown>,
  signal: AbortSignal,
): Promise<void> => {
  const until = async (isWanted: boolean, at: AbortSignal): Promise<boolean> => {
    for await (const { members } of feed.watch(at))
      if (members.some(({ isSelf, maintenance }) => isSelf && maintenance !== null) === isWanted) return true;
    return false;
  };
  if (!(await until(false, signal))) return;
  const drained = new AbortController();
  const done = new AbortController();
  void until(true, done.signal).then(
    (isMarked) =>
      isMarked && drained.abort(new AppError('STOPPING', { message: 'this replica is in maintenance mode' })),
  );
  try {
    await work(drained.signal);
  } catch (error) {
    if (!drained.signal.aborted) throw error;
  } finally {
    done.abort();
  }
};

const enqueueOneIn =
  ({ enqueue }: Pick<JobsService, 'enqueue'>): EnqueueOne =>
  async (job, asking) => {
    const [accepted] = await enqueue([job], asking);
    if (accepted === undefined)
      throw new AppError('INTERNAL', { message: 'the job queue returned no result for an enqueued job' });
    return accepted;
  };

// Refuses new jobs before the database is full, so that cancelling, deleting, signing in and the audit log go on.

/** Below this part nobody need measure what comes in. */
const NEAR_PART = 0.5;
/** Of a job besides its payload. */
const RECORD_BYTES = 512;

/** Throws NO_SPACE. What is taken here between two looks at etcd counts; what other replicas take shows with the next one. */
const createRoomForJobs = (
  status: () => EtcdStatus | null,
  quotaBytes: number,
): ((jobs: readonly EnqueueJob[]) => void) => {
  let last: EtcdStatus | null = null;
  let takenBytes = 0;
  return (jobs) => {
    const now = status();
    if (now !== last) {
      last = now;
      takenBytes = 0;
    }
    // Jobs that make room are small, and always taken.
    if (
      now === null ||
      Number(now.dbSizeBytes) < NEAR_PART * quotaBytes ||
      jobs.every(({ kind }) => kind.startsWith('maintenance.'))
    )
      return;
    const wantedBytes =
      takenBytes + jobs.reduce((sum, { payload }) => sum + RECORD_BYTES + JSON.stringify(payload).length, 0);
    if (
      !hasRoomForJobs(
        { sizeBytes: Number(now.dbSizeBytes), inUseBytes: Number(now.dbInUseBytes), quotaBytes },
        wantedBytes,
      )
    )
      throw new AppError('NO_SPACE', {
        message:
          'the etcd database is nearly full, so new jobs are rejected; existing jobs can still be canceled and deleted',
        hint: 'Run "quorate cluster defrag", which lists the data that uses the most space, and delete any data that you no longer need. Alternatively, increase etcd.quota_backend_bytes on every replica and restart the replicas one at a time.',
        data: { outcome: 'not-applied' },
      });
    takenBytes = wantedBytes;
  };
};
