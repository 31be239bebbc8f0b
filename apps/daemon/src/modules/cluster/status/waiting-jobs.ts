/** Explains why ready jobs do not start, for the health checks `JOBS_WITHOUT_WORKER` and `JOBS_STALLED`. */
import type { HealthCheckFacts } from '@quorate/core/health/catalog';
import { FAILOVER_QUEUE, SYSTEM_QUEUES } from '@quorate/core/jobs/built-in-kinds';
import { isDefaultClass } from '@quorate/core/jobs/job-class';
import { getJobQueueId } from '@quorate/core/jobs/job-id';
import type { BoundWork } from '@quorate/core/jobs/waits-for';
import type { QueueCounts } from '../../jobs/store/read-store';
import type { FoundClaim, WorkerList } from '../../jobs/store/worker-store';

export type WaitingJobsDeps = {
  readonly workers: (signal: AbortSignal) => Promise<Pick<WorkerList, 'workers' | 'requests'>>;
  readonly claims: (signal: AbortSignal) => Promise<readonly Claim[]>;
  /** Returns the time in Unix milliseconds. */
  readonly now: () => number;
};
type Claim = Pick<FoundClaim, 'key' | 'worker' | 'modRevision' | 'claimedAtMs' | 'jobs'>;
type Workers = Awaited<ReturnType<WaitingJobsDeps['workers']>>;
type Observation = {
  readonly classes: readonly QueueCounts[];
  readonly workerList: Workers;
  readonly claims: readonly Claim[];
};
/** Why the ready jobs of one class wait. `claims` hold the running jobs that the class waits for. */
type Wait = {
  readonly jobClass: QueueCounts;
  readonly reason: 'no-worker' | HealthCheckFacts['JOBS_STALLED'][number]['reason'];
  readonly claims: readonly Claim[];
};

/** A wait is reported after this many polls without a change, because a worker may only be restarting or busy. */
const POLLS_BEFORE_REPORT = 4;
/** The jobs of these queues also wait for the limits of their kinds and projects, which is normal. */
const BUILT_IN_QUEUES: readonly string[] = [...SYSTEM_QUEUES, FAILOVER_QUEUE];

/** Creates the tracker. Its getters return the result of the last poll. */
export const createWaitingJobsTracker = (deps: WaitingJobsDeps) => {
  let waits: (Wait & { readonly state: string; readonly polls: number })[] = [];
  let requests: Workers['requests'] = new Map();
  const lasting = () => waits.filter(({ polls }) => polls >= POLLS_BEFORE_REPORT);
  return {
    poll: async (classes: readonly QueueCounts[], signal: AbortSignal): Promise<void> => {
      const ready = classes.filter(({ counts }) => counts.queued > 0);
      if (ready.length === 0) {
        waits = [];
        return;
      }
      const [workerList, claims] = await Promise.all([deps.workers(signal), deps.claims(signal)]);
      const earlier = new Map(waits.map(({ state, polls }) => [state, polls]));
      requests = workerList.requests;
      waits = ready.flatMap((jobClass) => {
        const wait = decideWait(jobClass, { classes, workerList, claims });
        if (wait === null) return [];
        // A claim changes whenever one of its jobs ends, so an equal state means that no job has started or ended.
        const revisions = wait.claims.map(({ key, modRevision }) => `${key}@${modRevision}`);
        const state = [jobClass.queueId, wait.reason, ...revisions].join(' ');
        return [{ ...wait, state, polls: (earlier.get(state) ?? 0) + 1 }];
      });
    },
    hasWaits: (): boolean => waits.length > 0,
    idleKinds: (queue?: string): readonly string[] =>
      listIdleKinds(waits.filter(({ jobClass }) => queue === undefined || jobClass.record.name === queue)),
    withoutWorker: (): BoundWork[] =>
      listIdleKinds(lasting()).map((kind) => {
        const classes = lasting().flatMap(({ reason, jobClass }) =>
          reason === 'no-worker' && jobClass.record.kind === kind ? [jobClass] : [],
        );
        const workers = [...requests.values()];
        return {
          replica: '',
          kind,
          schedules: [],
          waitingJobs: classes.reduce((sum, { counts }) => sum + counts.queued, 0),
          mismatch: {
            queues: classes.map(({ record }) => record.name).sort(),
            workerKinds: toSortedSet(workers.flatMap(({ kinds }) => kinds)),
            workerQueues: toSortedSet(
              workers.flatMap(({ kinds, queues = [] }) => (kinds.includes(kind) ? queues : [])),
            ),
          },
        };
      }),
    stalled: (): HealthCheckFacts['JOBS_STALLED'] =>
      lasting().flatMap(({ jobClass: { record, counts }, reason, claims }) => {
        if (reason === 'no-worker') return [];
        const nowMs = deps.now();
        const jobs = claims.flatMap((claim) => claim.jobs);
        const lastStartMs = claims.reduce((latest, { claimedAtMs }) => Math.max(latest, claimedAtMs), 0);
        // Built-in kinds have a default timeout, which is not stored in the claim.
        const untimed = record.kind === undefined ? undefined : jobs.find(({ timeoutMs }) => timeoutMs === undefined);
        return {
          queue: record.name,
          kind: record.kind ?? null,
          reason,
          waitingJobs: counts.queued,
          runningJobs: jobs.length,
          runningForMs: jobs.length === 0 ? 0 : Math.max(0, nowMs - lastStartMs),
          jobWithoutTimeout: untimed?.id ?? null,
        };
      }),
  };
};

const toSortedSet = (names: readonly string[]): string[] => [...new Set(names)].sort();

const listIdleKinds = (waits: readonly Wait[]): string[] =>
  toSortedSet(waits.flatMap(({ reason, jobClass }) => (reason === 'no-worker' ? (jobClass.record.kind ?? []) : [])));

/** Returns null if nothing is known to hold back the jobs of the class. */
const decideWait = (jobClass: QueueCounts, { classes, workerList, claims }: Observation): Wait | null => {
  const { name, kind, replica } = jobClass.record;
  const ofQueue = classes.filter(({ record }) => record.name === name);
  const rules = ofQueue.find(({ record }) => isDefaultClass(record))?.record;
  const workers = kind === undefined ? workerList.workers : findExternalWorkers(workerList, { kind, queue: name });
  if (kind !== undefined && workers.length === 0) return { jobClass, reason: 'no-worker', claims: [] };
  if (rules?.isPaused) return { jobClass, reason: 'paused', claims: [] };
  if (kind === undefined && (BUILT_IN_QUEUES.includes(name) || replica !== undefined)) return null;
  const classIds = new Set(ofQueue.map(({ queueId }) => queueId));
  const inQueue = claims
    .map((claim) => ({ ...claim, jobs: claim.jobs.filter(({ id }) => classIds.has(getJobQueueId(id))) }))
    .filter(({ jobs }) => jobs.length > 0);
  const running = inQueue.reduce((sum, { jobs }) => sum + jobs.length, 0);
  const replicaLimit = (rules?.replicaLimit ?? Number.POSITIVE_INFINITY) * Math.max(1, workerList.workers.length);
  const limit = Math.min(rules?.clusterLimit ?? Number.POSITIVE_INFINITY, replicaLimit);
  if (running >= limit) return { jobClass, reason: 'limited', claims: inQueue };
  const held = claims.filter(({ worker }) => workers.includes(worker));
  return held.length === 0 ? null : { jobClass, reason: 'busy', claims: held };
};

const findExternalWorkers = ({ requests }: Workers, { kind, queue }: Record<'kind' | 'queue', string>): string[] =>
  [...requests]
    .filter(([, { kinds, queues }]) => kinds.includes(kind) && queues?.includes(queue) !== false)
    .map(([id]) => id);
