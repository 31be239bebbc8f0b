import { buildHealthCheck } from '@quorate/core/health/catalog';
import { expect, it } from 'vitest';
import type { QueueCounts } from '../../jobs/store/read-store';
import { createPendingWorkMonitor, type PendingWorkDeps } from './pending-work';

const NEVER = new AbortController().signal;
const NO_JOBS = {
  scheduled: 0,
  queued: 0,
  running: 0,
  retrying: 0,
  succeeded: 0,
  failed: 0,
  cancelled: 0,
  quarantined: 0,
};
const queue = (name: string, kind: string | null, queued: number): QueueCounts => ({
  queueId: `${name}-${kind}`,
  record: { v: 1, name, isPaused: false, replicaLimit: null, clusterLimit: null, ...(kind === null ? {} : { kind }) },
  counts: { ...NO_JOBS, queued },
  bytes: { backlogBytes: 100 * queued, succeededBytes: 0, failedBytes: 0, logBytes: 0 },
  changedAtRevision: 0n,
});
const workerList = (kinds: readonly string[], queues?: readonly string[]) => ({
  workers: ['n1'],
  requests: new Map([['x-1', { kinds, queues }]]),
});
const createMonitor = (deps: Partial<PendingWorkDeps>) =>
  createPendingWorkMonitor({
    schedules: { follow: async function* () {} },
    rejoins: async () => [],
    failures: async () => [],
    queues: async () => [],
    workers: async () => workerList([]),
    claims: async () => [],
    now: () => 1_200_000,
    ...deps,
  });
const pollFourTimes = async (monitor: ReturnType<typeof createMonitor>) => {
  for (let poll = 0; poll < 4; poll += 1) await monitor.poll(NEVER);
  return monitor;
};

it('detects a job kind without a worker immediately, and reports it as a health check after four polls', async () => {
  let workerKinds = ['video.encode'];
  const monitor = createMonitor({
    queues: async () => [
      queue('default', null, 9),
      queue('default', 'report.make', 2),
      queue('night', 'report.make', 3),
      queue('night', 'video.encode', 1),
    ],
    workers: async () => workerList(workerKinds),
  });
  await monitor.poll(NEVER);
  expect([monitor.idleKinds(), monitor.idleKinds('default'), monitor.idleKinds('other'), monitor.boundWork()]).toEqual([
    ['report.make'],
    ['report.make'],
    [],
    [],
  ]);
  for (let poll = 0; poll < 3; poll += 1) await monitor.poll(NEVER);
  const [work] = monitor.boundWork();
  expect(work).toMatchObject({ replica: '', kind: 'report.make', schedules: [], waitingJobs: 5 });
  expect(work && buildHealthCheck('JOBS_WITHOUT_WORKER', work)).toMatchObject({
    title: 'No worker is available for report.make jobs.',
    subject: 'report.make',
    evidence: '5 waiting jobs in the queues default, night; the connected workers run only video.encode',
  });
  workerKinds = ['video.encode', 'report.make'];
  await monitor.poll(NEVER);
  expect([monitor.idleKinds(), monitor.boundWork()]).toEqual([[], []]);
});

it('reports a worker that runs the kind in other queues', async () => {
  const queues = async () => [queue('mail', 'send', 2), queue('bulk', 'send', 1)];
  const monitor = await pollFourTimes(createMonitor({ queues, workers: async () => workerList(['send'], ['bulk']) }));
  expect([monitor.idleKinds('mail'), monitor.idleKinds('bulk')]).toEqual([['send'], []]);
  expect(monitor.boundWork().map((work) => buildHealthCheck('JOBS_WITHOUT_WORKER', work).evidence)).toEqual([
    '2 waiting jobs in the queue mail; the workers for this kind read only bulk',
  ]);
});

const RUNNING_JOB = { id: 'classidjob', storage: 'page', attempt: 1 } as const;
const CLAIM = { key: 'claim', worker: 'x-1', modRevision: 1n, claimedAtMs: 0, jobs: [RUNNING_JOB] };
const RUNNING = 'with 1 job running, of which the last started 20 min ago, and job classidjob has no timeout';
const withRules = (rules: Partial<QueueCounts['record']>): Partial<PendingWorkDeps> => {
  const defaultClass = queue('mail', null, 0);
  return {
    queues: async () => [
      { ...defaultClass, record: { ...defaultClass.record, ...rules } },
      { ...queue('mail', 'send', 2), queueId: 'classid' },
    ],
    workers: async () => workerList(['send']),
  };
};

it.each([
  [{}, 'warning', `all slots of the workers are busy, ${RUNNING}`],
  [{ clusterLimit: 1 }, 'warning', `the queue is at its concurrency limit, ${RUNNING}`],
  [{ isPaused: true }, 'info', 'the queue is paused'],
])('explains why jobs wait in a queue with the rules %j', async (rules, severity, reason) => {
  const monitor = await pollFourTimes(createMonitor({ ...withRules(rules), claims: async () => [CLAIM] }));
  expect(monitor.boundWork()).toEqual([]);
  expect(buildHealthCheck('JOBS_STALLED', monitor.failedJobs().JOBS_STALLED)).toMatchObject({
    severity,
    evidence: `2 jobs of the kind send in queue mail: ${reason}`,
  });
});

it('does not report a backlog whose workers finish jobs', async () => {
  let modRevision = 0n;
  const claims = async () => [{ ...CLAIM, modRevision: ++modRevision }];
  const monitor = await pollFourTimes(createMonitor({ ...withRules({}), claims }));
  expect(monitor.failedJobs().JOBS_STALLED).toEqual([]);
});

it('reports quarantined jobs and the failed jobs of schedules', async () => {
  const failure = { id: 'job1', kind: 'http.request', createdBy: 'schedule:nightly/manual', reason: 'TIMEOUT' };
  const rest = { v: 1, phase: 'failed', replica: null, endedAtMs: 0, payload: {}, code: 'TIMEOUT' } as const;
  const monitor = createMonitor({
    failures: async () => [{ ...failure, ...rest }],
    queues: async () => [{ ...queue('default', null, 0), counts: { ...NO_JOBS, failed: 1, quarantined: 2 } }],
  });
  await monitor.poll(NEVER);
  expect(buildHealthCheck('JOBS_FAILING', monitor.failedJobs().JOBS_FAILING)).toMatchObject({
    title: '3 jobs failed without a later success.',
    evidence: 'schedule nightly (job job1): TIMEOUT; 2 quarantined jobs in queue default',
  });
});
