/**
 * The messages of the health checks about work that is waiting for an operator: rejoin requests, jobs without a worker,
 * failed jobs, undeliverable alerts and CA rotations. Part of `message-catalog.ts`.
 */
import { type BoundWork, describeBoundWork } from '../jobs/waits-for';
import type { RejoinReason } from '../join/rejoin';
import { formatBytes, pluralize } from '../text/format';
import { describeFirst } from './compute-messages';
import { formatCoarseDuration, formatTimeAgo } from './format-time';
import type { HealthCheck } from './health-check';

export type PendingFacts = {
  REJOIN_WAITING: { readonly name: string; readonly reason: RejoinReason; readonly agoMs: number };
  JOBS_WITHOUT_WORKER: BoundWork;
  /** `jobId` is null if a schedule could not create its job, and `schedule` is null for a job without a schedule. */
  JOBS_FAILING: readonly {
    readonly kind: string;
    readonly schedule: string | null;
    readonly jobId: string | null;
    readonly reason: string;
  }[];
  JOBS_QUARANTINED: readonly { readonly queue: string; readonly count: number }[];
  /** The unfinished jobs of users, and their budget. */
  JOB_BACKLOG_HIGH: { readonly bytes: number; readonly limitBytes: number; readonly largestQueue: string };
  /** The records of one kind of idempotency key, and their share of the budget. */
  IDEMPOTENCY_BUDGET_HIGH: {
    readonly keyKind: 'generated' | 'chosen';
    readonly bytes: number;
    readonly limitBytes: number;
  };
  /** Ready jobs that wait for a paused queue, or for running jobs of which none has ended recently. */
  JOBS_STALLED: readonly {
    readonly queue: string;
    /** Null for the built-in kinds. */
    readonly kind: string | null;
    readonly reason: 'paused' | 'limited' | 'busy';
    readonly waitingJobs: number;
    readonly runningJobs: number;
    /** The time since the last of the running jobs started. */
    readonly runningForMs: number;
    /** The ID of one running job that has no timeout, or null if all have one. */
    readonly jobWithoutTimeout: string | null;
  }[];
  ALERTS_FAILING: { readonly channel: string; readonly failure: string };
  /**
   * `now` describes what the rotation is doing, or is null if that is unknown. `isHeld` is true if the rotation is
   * paused until a user resumes it.
   */
  CA_ROTATION_RUNNING: {
    readonly phase: string;
    readonly now: string | null;
    readonly isHeld: boolean;
    readonly sinceMs: number;
  };
};

/** A phase normally takes seconds, so a phase that takes this long needs an operator's attention. */
const ROTATION_SLOW_MS = 10 * 60_000;
/** A rotation can be paused for as long as clients need, but after a week it has probably been forgotten. */
const ROTATION_PAUSED_MS = 7 * 86_400_000;
/** Jobs without a timeout that have held all slots for this long may never finish. */
const JOB_STALLED_MS = 10 * 60_000;
const MAX_LISTED_NAMES = 5;

type StalledJobs = PendingFacts['JOBS_STALLED'][number];

const STALL_REMEDIES = {
  paused: 'Resume a paused queue with "quorate queue resume NAME".',
  limited: 'Raise the limit of the queue with "quorate queue set NAME".',
  busy: 'If the running jobs are healthy, raise the concurrency of the workers or start more workers.',
} as const satisfies Record<StalledJobs['reason'], string>;

const describeStall = (stall: StalledJobs): string => {
  const { queue, kind, reason, waitingJobs, runningJobs, runningForMs, jobWithoutTimeout } = stall;
  const waiting = `${pluralize(waitingJobs, 'job')}${kind === null ? '' : ` of the kind ${kind}`} in queue ${queue}`;
  if (reason === 'paused') return `${waiting}: the queue is paused`;
  const cause = reason === 'limited' ? 'the queue is at its concurrency limit' : 'all slots of the workers are busy';
  const running = `${pluralize(runningJobs, 'job')} running, of which the last started ${formatTimeAgo(runningForMs)}`;
  const timeout = jobWithoutTimeout === null ? '' : `, and job ${jobWithoutTimeout} has no timeout`;
  return `${waiting}: ${cause}, with ${running}${timeout}`;
};

const listNames = (names: readonly string[]): string => {
  const omitted = names.length - MAX_LISTED_NAMES;
  return `${names.slice(0, MAX_LISTED_NAMES).join(', ')}${omitted > 0 ? ` and ${omitted} more` : ''}`;
};

/** Compares the waiting jobs with what the connected workers request. */
const describeMismatch = (mismatch: BoundWork['mismatch']): string => {
  if (mismatch === undefined) return '';
  const { queues, workerKinds, workerQueues } = mismatch;
  const location = ` in the queue${queues.length === 1 ? '' : 's'} ${listNames(queues)}`;
  if (workerQueues.length > 0) return `${location}; the workers for this kind read only ${listNames(workerQueues)}`;
  if (workerKinds.length > 0) return `${location}; the connected workers run only ${listNames(workerKinds)}`;
  return `${location}; no external worker has requested jobs`;
};

export const pendingMessages = {
  REJOIN_WAITING: ({ name, reason, agoMs }) => ({
    severity: 'warning',
    title: `${name} is requesting to rejoin the cluster.`,
    impact: {
      removed: 'The replica was removed from the cluster, either while it was offline or by mistake.',
      fenced: 'The cluster was recovered or restored without this replica.',
      corrupt:
        'The data of this replica is corrupt. The replica must rejoin as a new member and copy the data from the leader.',
    }[reason],
    evidence: `last requested ${formatTimeAgo(agoMs)}; waiting for approval`,
    remedy: `To approve the request, run "quorate cluster rejoin approve ${name}". The replica moves its old data to the set-aside directory and joins as a learner. To deny the request, run "quorate cluster rejoin deny ${name}".`,
    subject: name,
  }),
  JOBS_FAILING: (failures) => ({
    severity: 'warning',
    title: `${pluralize(failures.length, 'job')} failed without a later success.`,
    impact:
      'The latest run of a schedule, or of a job that Quorate starts automatically, did not do its work. Or a job that must finish keeps failing, and blocks its resource.',
    evidence: describeFirst(failures, ({ kind, schedule, jobId, reason }) => {
      const work = schedule === null ? kind : `schedule ${schedule}`;
      return `${work} (${jobId === null ? 'no job was created' : `job ${jobId}`}): ${reason}`;
    }),
    remedy:
      'Run "quorate job show ID" or "quorate schedule list", and fix the cause. The check passes when a later run succeeds, or when you retry or delete the failed job.',
    subject: null,
  }),
  JOBS_QUARANTINED: (queues) => ({
    severity: 'warning',
    title: 'Quarantined jobs are waiting for an operator.',
    impact:
      'A job is quarantined if it repeatedly loses its worker or if its record is unreadable. It does not run again.',
    evidence: describeFirst(queues, ({ queue, count }) => `${pluralize(count, 'job')} in queue ${queue}`),
    remedy: 'Run "quorate job list --phase quarantined". Fix the cause, and then retry, cancel or delete each job.',
    subject: null,
  }),
  JOB_BACKLOG_HIGH: ({ bytes, limitBytes, largestQueue }) => ({
    severity: 'warning',
    title: bytes < limitBytes ? 'The job backlog is nearly full.' : 'The job backlog is full.',
    impact: 'At the limit, new jobs are rejected and schedules skip their runs. VM operations and backups continue.',
    evidence: `unfinished jobs use ${formatBytes(bytes)} of ${formatBytes(limitBytes)}; largest queue: ${largestQueue}`,
    remedy:
      'Run "quorate queue list". Add workers, resume paused queues, or cancel jobs. To raise the limit, increase etcd.quota_backend_bytes on every replica.',
    subject: null,
  }),
  IDEMPOTENCY_BUDGET_HIGH: ({ keyKind, bytes, limitBytes }) => ({
    severity: 'warning',
    title: `The budget for idempotency keys is ${bytes < limitBytes ? 'nearly full' : 'full'}.`,
    impact: `At the limit, new jobs and key-value changes with ${keyKind} keys are rejected until records expire.`,
    evidence: `the records of ${keyKind} keys use ${formatBytes(bytes)} of ${formatBytes(limitBytes)}`,
    remedy:
      'Let the client library generate the keys, and reuse one client for many requests. To raise the limit, increase etcd.quota_backend_bytes on every replica.',
    subject: null,
  }),
  JOBS_STALLED: (stalls) => {
    const untimed = stalls.filter(({ jobWithoutTimeout }) => jobWithoutTimeout !== null);
    const remedies: string[] = [...new Set(stalls.map(({ reason }) => STALL_REMEDIES[reason]))];
    if (untimed.length > 0)
      remedies.push('Stop a job that hangs with "quorate job cancel ID", and enqueue such jobs with a timeout.');
    return {
      severity: untimed.some(({ runningForMs }) => runningForMs >= JOB_STALLED_MS) ? 'warning' : 'info',
      title: 'Jobs are ready, but cannot start.',
      impact: 'The jobs stay queued. A handler that never returns keeps its slot unless its job has a timeout.',
      evidence: describeFirst(stalls, describeStall),
      remedy: remedies.join(' '),
      subject: null,
    };
  },
  JOBS_WITHOUT_WORKER: ({ replica, kind, schedules, waitingJobs, mismatch }) => ({
    severity: 'warning',
    evidence: `${describeBoundWork({ schedules, waitingJobs })}${describeMismatch(mismatch)}`,
    ...(kind === undefined
      ? {
          title: `Jobs or schedules are pinned to ${replica}, which is not in the cluster.`,
          impact: 'A job or schedule that is pinned to a replica cannot run on any other replica.',
          remedy: `Assign the schedules to another replica with "quorate schedule set NAME --replica …", and cancel the jobs (see "quorate job list --phase queued"). Alternatively, add a replica named ${replica}.`,
          subject: replica,
        }
      : {
          title: `No worker is available for ${kind} jobs.`,
          impact: 'Jobs of this kind are run by external workers. They stay queued until a worker claims them.',
          remedy: `Start a worker for ${kind} jobs in these queues, or correct the kinds and queues of a running worker. Names are case-sensitive. Alternatively, cancel the jobs (see "quorate job list --stranded").`,
          subject: kind,
        }),
  }),
  ALERTS_FAILING: ({ channel, failure }) => ({
    severity: 'warning',
    title: `Alerts cannot be delivered to channel ${channel}.`,
    impact:
      'The recipients of this channel are not being notified. Delivery of firing alerts is retried until it succeeds.',
    evidence: failure,
    remedy: `Fix the receiver, or change the channel with "quorate alert channel set ${channel}". Then test the channel: "quorate alert channel test ${channel}".`,
    subject: channel,
  }),
  CA_ROTATION_RUNNING: ({ phase, now, isHeld, sinceMs }) => ({
    severity: sinceMs > (isHeld ? ROTATION_PAUSED_MS : ROTATION_SLOW_MS) ? 'warning' : 'info',
    title: isHeld ? 'The CA rotation is paused while the replicas trust both CAs.' : 'A CA rotation is in progress.',
    impact: isHeld
      ? 'The pause gives you time to install the new CA on clients. The rotation must be resumed manually, and no replica can join until it finishes.'
      : 'The replicas restart one at a time, and no replica can join until the rotation finishes. The rotation continues automatically after an outage.',
    evidence: `in phase ${phase} for ${formatCoarseDuration(sinceMs)}${now === null ? '' : `: ${now}`}`,
    remedy: isHeld
      ? 'Install both CAs on your clients (see "quorate ca bundle"), then run "quorate task resume ca.rotate".'
      : 'Run "quorate task show ca.rotate". If the rotation is waiting for a replica, start that replica. If the replica is permanently gone, remove it with "quorate cluster member remove".',
    subject: null,
  }),
} satisfies { [Code in keyof PendingFacts]: (facts: PendingFacts[Code]) => Omit<HealthCheck, 'code'> };
