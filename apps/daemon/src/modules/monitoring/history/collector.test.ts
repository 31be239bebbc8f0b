import { MINUTE_MS } from '@quorate/core/units';
import { createMetricsRecorder } from '@quorate/host/metrics-recorder';
import { expect, it } from 'vitest';
import { COLLECT_EVERY_MS, createCollector } from './collector';

const START = 29_000_000;

/** Runs hosts and one collector for some minutes. Returns the minutes of each host that arrived, counted from the start. */
const simulate = async ({ hosts = 1, minutes = 4, aheadMs = 0, isDown = (_minute: number): boolean => false }) => {
  let nowMs = START * MINUTE_MS;
  const recorder = createMetricsRecorder({ now: () => nowMs + aheadMs });
  const received = new Map(Array.from({ length: hosts }, (_, index) => [`n${index}`, [] as number[]]));
  let requests = 0;
  const collect = createCollector({
    clock: { now: () => nowMs },
    listHosts: () => [...received.keys()],
    fetch: async (_host, count) => {
      requests += 1;
      return isDown(Math.floor(nowMs / MINUTE_MS) - START) ? Promise.reject(new Error('down')) : recorder.recent(count);
    },
  });
  for (nowMs += COLLECT_EVERY_MS; nowMs < (START + minutes) * MINUTE_MS; nowMs += COLLECT_EVERY_MS) {
    recorder.record('host', [1]);
    for (const report of await collect())
      received.get(report.host)?.push(...report.minutes.map(({ minute }) => minute - START));
  }
  return { received: [...received.values()], requests };
};

it('requests each host of a large cluster once per minute, and receives every minute once', async () => {
  expect(await simulate({ hosts: 500 })).toEqual({ received: Array(500).fill([0, 1, 2]), requests: 4 * 500 });
});

it('receives the missed minutes when a host responds again', async () => {
  expect((await simulate({ minutes: 6, isDown: (minute) => minute > 1 && minute < 5 })).received).toEqual([
    [0, 1, 2, 3, 4],
  ]);
});

it.each([-3_600_000, -20_000, 20_000, 86_400_000])(
  'loses no minute of hosts whose clocks are %d ms ahead',
  async (aheadMs) => {
    const { received } = await simulate({ hosts: 500, minutes: 5, aheadMs });
    for (const minutes of received) expect(minutes).toEqual(expect.arrayContaining([0, 1, 2]));
  },
);
