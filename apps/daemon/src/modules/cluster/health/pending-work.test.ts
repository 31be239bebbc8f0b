import { buildHealthCheck } from '@quorate/core/health/message-catalog';
import { expect, it } from 'vitest';
import type { QueueCounts } from '../../jobs/store/read-store';
import { createPendingWorkMonitor } from './pending-work';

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
  changedAtRevision: 0n,
});

it('detects a job kind without a worker immediately, and reports it as a health check after four polls', async () => {
  let workerKinds = new Set(['video.encode']);
  const monitor = createPendingWorkMonitor({
    schedules: { follow: async function* () {} },
    rejoins: async () => [],
    failures: async () => [],
    queues: async () => [
      queue('default', null, 9),
      queue('default', 'report.make', 2),
      queue('night', 'report.make', 3),
      queue('night', 'video.encode', 1),
    ],
    workerKinds: async () => workerKinds,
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
  expect(work).toEqual({ replica: '', kind: 'report.make', schedules: [], waitingJobs: 5 });
  expect(work && buildHealthCheck('JOBS_WITHOUT_WORKER', work)).toMatchObject({
    title: 'No worker is available for report.make jobs.',
    subject: 'report.make',
    evidence: '5 waiting jobs',
  });
  workerKinds = new Set(['video.encode', 'report.make']);
  await monitor.poll(NEVER);
  expect([monitor.idleKinds(), monitor.boundWork()]).toEqual([[], []]);
});

it('reports quarantined jobs and the failed jobs of schedules', async () => {
  const failure = { id: 'job1', kind: 'http.request', createdBy: 'schedule:nightly/manual', reason: 'TIMEOUT' };
  const rest = { v: 1, phase: 'failed', replica: null, endedAtMs: 0, payload: {}, code: 'TIMEOUT' } as const;
  const monitor = createPendingWorkMonitor({
    schedules: { follow: async function* () {} },
    rejoins: async () => [],
    failures: async () => [{ ...failure, ...rest }],
    queues: async () => [{ ...queue('default', null, 0), counts: { ...NO_JOBS, failed: 1, quarantined: 2 } }],
    workerKinds: async () => new Set(),
  });
  await monitor.poll(NEVER);
  const { JOBS_FAILING, JOBS_QUARANTINED } = monitor.failedJobs();
  expect(buildHealthCheck('JOBS_FAILING', JOBS_FAILING).evidence).toBe('schedule nightly (job job1): TIMEOUT');
  expect(buildHealthCheck('JOBS_QUARANTINED', JOBS_QUARANTINED).evidence).toBe('2 jobs in queue default');
});
