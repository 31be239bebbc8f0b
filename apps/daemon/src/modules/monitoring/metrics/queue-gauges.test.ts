import { Registry } from 'prom-client';
import { expect, it } from 'vitest';
import { type QueueJobCounts, registerQueueGauges } from './queue-gauges';

const counts = {
  scheduled: 0,
  queued: 2,
  running: 1,
  retrying: 0,
  succeeded: 40,
  failed: 3,
  cancelled: 0,
  quarantined: 0,
};
const mail = { name: 'mail', counts, backlogBytes: 300, history: { jobs: 43, bytes: 900, oldestAt: null } };
const setUp = (read: () => Promise<QueueJobCounts>) => {
  const registry = new Registry();
  let nowMs = 0;
  let reads = 0;
  registerQueueGauges(registry, {
    clock: { monotonic: () => nowMs },
    read: () => {
      reads += 1;
      return read();
    },
  });
  return {
    text: () => registry.metrics(),
    reads: () => reads,
    advance: (ms: number) => {
      nowMs += ms;
    },
  };
};

it('reports jobs by queue and phase, and reads the counts at most every five seconds', async () => {
  const { text, reads, advance } = setUp(async () => [mail]);
  await Promise.all([text(), text()]);
  expect(await text()).toContain('quorate_jobs{queue="mail",phase="queued"} 2');
  expect(await text()).toContain('quorate_job_backlog_bytes{queue="mail"} 300');
  expect(reads()).toBe(1);
  advance(5_000);
  await text();
  expect(reads()).toBe(2);
});

it('omits the counts instead of reporting stale values if the read fails', async () => {
  let isUnavailable = false;
  const { text, advance } = setUp(async () => {
    if (isUnavailable) throw new Error('no quorum');
    return [mail];
  });
  await text();
  isUnavailable = true;
  advance(6_000);
  expect(await text()).not.toContain('queue="mail"');
});
