import { Registry } from 'prom-client';
import { expect, it } from 'vitest';
import { type QueueFigures, registerQueueGauges } from './queue-gauges';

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
const setUp = (read: () => Promise<QueueFigures>) => {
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
    pass: (ms: number) => {
      nowMs += ms;
    },
  };
};

it('tells the jobs of each queue and phase, and reads them once in five seconds at most', async () => {
  const { text, reads, pass } = setUp(async () => [{ queue: 'mail', counts }]);
  await Promise.all([text(), text()]);
  expect(await text()).toContain('quorate_jobs{queue="mail",phase="queued"} 2');
  expect(reads()).toBe(1);
  pass(5_000);
  await text();
  expect(reads()).toBe(2);
});

it('leaves out what cannot be read, instead of an old figure', async () => {
  let isAway = false;
  const { text, pass } = setUp(async () => {
    if (isAway) throw new Error('no quorum');
    return [{ queue: 'mail', counts }];
  });
  await text();
  isAway = true;
  pass(6_000);
  expect(await text()).not.toContain('queue="mail"');
});
