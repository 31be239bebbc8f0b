import { describe, expect, it } from 'vitest';
import { goalsOf, type Results } from './goals';
import { figuresTables } from './tables';
import type { Measured } from './team';

const MIB = 1_048_576;
const measured = (endToEndPerSecond: number | null, part: Partial<Measured> = {}): Measured => ({
  ...{
    enqueuedPerSecond: 2_000,
    endToEndPerSecond,
    pickUpP50Ms: 1,
    pickUpP99Ms: 9,
    peakRssBytes: 100 * MIB,
    cpuMicrosPerJob: 5,
    serverMicrosPerJob: 0,
    left: 0,
  },
  ...part,
});
const raw = { 'one put after the other': 400, 'puts, 120 a transaction': 10_000, 'single puts': 500 };
const results: Results = new Map([
  ['ours-1', { by: { single: measured(3_400), 'bulk enqueue': measured(null, { peakRssBytes: 200 * MIB }), 'pick-up': measured(50) }, raw }],
  ['bullmq-always', { by: { single: measured(1_000) }, raw: {} }],
]);

describe('the goals of the job queue', () => {
  it('are held against what was measured in the same run, and left out where one side is missing', () => {
    expect(goalsOf(results).map(({ verdict, measured: text }) => [verdict, text])).toEqual([
      ['met', '3.40 (3400/s of 1000/s)'],
      ['met', '0.34 (3400/s of 10000/s)'],
      ['missed', '0.20 (2000/s of 10000/s; 3.0 times too slow)'],
      ['met', '1.0 ms'],
      ['missed', '9.0 ms'],
      ['missed', '200 MiB'],
    ]);
    expect(goalsOf(new Map())).toEqual([]);
  });

  it('are written beside the figures of everybody', () => {
    const text = figuresTables({ results, others: [], seconds: 5, at: new Date(0), left: ['pg-boss'] });
    expect(text).toContain('| Quorate, 1 replica | 2000 | 3400 |');
    expect(text).toContain('| etcd alone below Quorate, 1 replica | 2.50 | 500 | 10000 |');
    expect(text).toContain('1970-01-01');
    expect(text).toContain('Not measured: pg-boss.');
  });
});
