// The health checks about jobs and schedules.

import { type BoundWork, describeBoundWork } from '../../jobs/waits-for';
import { advice, joinAdvice, step, type Wording } from '../../steps/advice';
import { formatBytes, pluralize } from '../../text/format';
import { defineCheck, definePublishedCheck } from '../declaration';
import { describeFirst, formatList } from '../format-list';
import { formatTimeAgo } from '../format-time';
import type { HealthView } from '../health-view';
import { toPart, toSymptom } from '../parts';

type StalledJobs = {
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
};

/** Jobs without a timeout that have held all slots for this long may never finish. */
const JOB_STALLED_MS = 10 * 60_000;
const STALL_REMEDIES = {
  paused: advice`Resume a paused queue with ${step('resume-queue', null, 'NAME')}.`,
  limited: advice`Raise the limit of the queue with ${step('edit-queue', null, 'NAME')}.`,
  busy: 'If the running jobs are healthy, raise the concurrency of the workers or start more workers.',
} as const satisfies Record<StalledJobs['reason'], Wording>;

export const jobChecks = {
  JOBS_WITHOUT_WORKER: defineCheck<BoundWork>({
    guide: 'guides/jobs#troubleshooting',
    action: 'list-stranded-jobs',
    example: { replica: 'quorate-1', schedules: ['nightly'], waitingJobs: 0 },
    find: ({ boundWork, members }) =>
      boundWork.filter(({ kind, replica }) => kind !== undefined || !members.some(({ name }) => name === replica)),
    about: ({ subject }) => toSymptom('workers', subject, toPart('quorum')),
    describe: ({ replica, kind, schedules, waitingJobs, mismatch }) => ({
      severity: 'warning',
      evidence: `${describeBoundWork({ schedules, waitingJobs })}${describeMismatch(mismatch)}`,
      ...(kind === undefined
        ? {
            title: `Jobs or schedules are pinned to ${replica}, which is not in the cluster.`,
            impact: 'A job or schedule that is pinned to a host cannot run on any other host.',
            remedy: advice`Assign the schedules to another host with ${step('edit-schedule', null, 'NAME --replica …')}, and cancel the jobs (see ${step('list-jobs', null, '--phase queued')}). Alternatively, add a host named ${replica}.`,
            subject: replica,
          }
        : {
            title: `No worker is available for ${kind} jobs.`,
            impact: 'Jobs of this kind are run by external workers. They stay queued until a worker claims them.',
            remedy: advice`Start a worker for ${kind} jobs in these queues, or correct the kinds and queues of a running worker. Names are case-sensitive. Alternatively, cancel the jobs (see ${step('list-stranded-jobs')}).`,
            subject: kind,
          }),
    }),
  }),
  /** `jobId` is null if a schedule could not create its job, and `schedule` is null for a job without a schedule. */
  JOBS_FAILING: definePublishedCheck<
    | {
        readonly kind: string;
        readonly schedule: string | null;
        readonly jobId: string | null;
        readonly reason: string;
      }
    | { readonly queue: string; readonly quarantined: number }
  >({
    guide: 'guides/jobs#failed-jobs',
    action: 'list-jobs',
    example: [{ kind: 'http.request', schedule: 'nightly', jobId: '01jobofnightly', reason: 'TIMEOUT' }],
    describe: (failures) => ({
      severity: 'warning',
      title: `${pluralize(
        failures.reduce((sum, entry) => sum + ('queue' in entry ? entry.quarantined : 1), 0),
        'job',
      )} failed without a later success.`,
      impact:
        'The latest run of a schedule, or of a job that Quorate starts automatically, did not do its work. A job that must finish blocks its resource while it fails. A job that repeatedly loses its worker is quarantined, and does not run again.',
      evidence: describeFirst(failures, (entry) => {
        if ('queue' in entry) return `${pluralize(entry.quarantined, 'quarantined job')} in queue ${entry.queue}`;
        const { kind, schedule, jobId, reason } = entry;
        const work = schedule === null ? kind : `schedule ${schedule}`;
        return `${work} (${jobId === null ? 'no job was created' : `job ${jobId}`}): ${reason}`;
      }),
      remedy: advice`Run ${step('show-job', null, 'ID')}, ${step('list-jobs', null, '--phase quarantined')} or ${step('list-schedules')}, and fix the cause. The check passes when a later run succeeds, or when you retry or delete the failed job.`,
    }),
  }),
  /** Ready jobs that wait for a paused queue, or for running jobs of which none has ended recently. */
  JOBS_STALLED: definePublishedCheck<StalledJobs>({
    guide: 'guides/jobs#troubleshooting',
    action: 'list-queues',
    example: [
      {
        queue: 'mail',
        kind: 'email.send',
        reason: 'busy',
        waitingJobs: 10,
        runningJobs: 3,
        runningForMs: 1_200_000,
        jobWithoutTimeout: '1k2j3h4g5f0a5m9x8c7v6b0001a2',
      },
    ],
    describe: (stalls) => {
      const untimed = stalls.filter(({ jobWithoutTimeout }) => jobWithoutTimeout !== null);
      const remedies: Wording[] = [...new Set(stalls.map(({ reason }) => STALL_REMEDIES[reason]))];
      if (untimed.length > 0)
        remedies.push(
          advice`Stop a job that hangs with ${step('cancel-job', null, 'ID')}, and enqueue such jobs with a timeout.`,
        );
      return {
        severity: untimed.some(({ runningForMs }) => runningForMs >= JOB_STALLED_MS) ? 'warning' : 'info',
        title: 'Jobs are ready, but cannot start.',
        impact: 'The jobs stay queued. A handler that never returns keeps its slot unless its job has a timeout.',
        evidence: describeFirst(stalls, describeStall),
        remedy: joinAdvice(remedies),
      };
    },
  }),
  JOB_BUDGET_HIGH: defineCheck<NonNullable<HealthView['jobBacklog'] | HealthView['keyShare']>>({
    guide: 'guides/jobs#backpressure',
    action: 'list-queues',
    example: { bytes: 650 * 2 ** 20, limitBytes: 716 * 2 ** 20, largestQueue: 'mail' },
    find: ({ jobBacklog, keyShare }) => [jobBacklog, keyShare].flatMap((budget) => budget ?? []),
    describe: ({ bytes, limitBytes, ...budget }) => {
      const isKeys = 'keyKind' in budget;
      const use = `use ${formatBytes(bytes)} of ${formatBytes(limitBytes)}`;
      return {
        severity: 'warning',
        title: `The budget for ${isKeys ? 'idempotency keys' : 'unfinished jobs'} is ${bytes < limitBytes ? 'nearly full' : 'full'}.`,
        impact: isKeys
          ? `At the limit, new jobs and key-value changes with ${budget.keyKind} keys are rejected until records expire.`
          : 'At the limit, new jobs are rejected and schedules skip their runs. VM operations and backups continue.',
        evidence: isKeys
          ? `the records of ${budget.keyKind} keys ${use}`
          : `unfinished jobs ${use}; largest queue: ${budget.largestQueue}`,
        remedy: advice`${isKeys ? 'Let the client library generate the keys, and reuse one client for many requests.' : advice`Run ${step('list-queues')}. Add workers, resume paused queues, or cancel jobs.`} To raise the limit, increase etcd.quota_backend_bytes on every control plane host.`,
        subject: isKeys ? 'idempotency-keys' : 'backlog',
      };
    },
  }),
};

const describeStall = (stall: StalledJobs): string => {
  const { queue, kind, reason, waitingJobs, runningJobs, runningForMs, jobWithoutTimeout } = stall;
  const waiting = `${pluralize(waitingJobs, 'job')}${kind === null ? '' : ` of the kind ${kind}`} in queue ${queue}`;
  if (reason === 'paused') return `${waiting}: the queue is paused`;
  const cause = reason === 'limited' ? 'the queue is at its concurrency limit' : 'all slots of the workers are busy';
  const running = `${pluralize(runningJobs, 'job')} running, of which the last started ${formatTimeAgo(runningForMs)}`;
  const timeout = jobWithoutTimeout === null ? '' : `, and job ${jobWithoutTimeout} has no timeout`;
  return `${waiting}: ${cause}, with ${running}${timeout}`;
};

/** Compares the waiting jobs with what the connected workers request. */
const describeMismatch = (mismatch: BoundWork['mismatch']): string => {
  if (mismatch === undefined) return '';
  const { queues, workerKinds, workerQueues } = mismatch;
  const location = ` in the queue${queues.length === 1 ? '' : 's'} ${formatList(queues)}`;
  if (workerQueues.length > 0) return `${location}; the workers for this kind read only ${formatList(workerQueues)}`;
  if (workerKinds.length > 0) return `${location}; the connected workers run only ${formatList(workerKinds)}`;
  return `${location}; no external worker has requested jobs`;
};
