import { buildCondition } from '@quorate/core/health/catalogue';
import { expect, it } from 'vitest';
import type { QueueCounts } from '../../jobs/store/read-store';
import { createWaits } from './waits';

const NEVER = new AbortController().signal;
const none = {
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
  counts: { ...none, queued },
  changedAtRevision: 0n,
});

it('a kind that no worker takes is known at once, and worth a word when it stays so', async () => {
  let taken = new Set(['video.encode']);
  const waits = createWaits({
    schedules: { follow: async function* () {} },
    rejoins: async () => [],
    queues: async () => [
      queue('default', null, 9),
      queue('default', 'report.make', 2),
      queue('night', 'report.make', 3),
      queue('night', 'video.encode', 1),
    ],
    takenKinds: async () => taken,
  });
  await waits.look(NEVER);
  expect([waits.idleKinds(), waits.idleKinds('default'), waits.idleKinds('other'), waits.boundWork()]).toEqual([
    ['report.make'],
    ['report.make'],
    [],
    [],
  ]);
  for (let look = 0; look < 3; look += 1) await waits.look(NEVER);
  const [work] = waits.boundWork();
  expect(work).toEqual({ replica: '', kind: 'report.make', schedules: [], waitingJobs: 5 });
  expect(work && buildCondition('JOBS_WITHOUT_WORKER', work)).toMatchObject({
    title: 'No worker is available for report.make jobs.',
    subject: 'report.make',
    evidence: '5 waiting jobs',
  });
  taken = new Set(['video.encode', 'report.make']);
  await waits.look(NEVER);
  expect([waits.idleKinds(), waits.boundWork()]).toEqual([[], []]);
});
