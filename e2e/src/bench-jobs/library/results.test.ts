import { describe, expect, it } from 'vitest';
import type { RunResult } from './measure-run';
import { type ContenderName, evaluateTargets, type Run, renderResults } from './results';

const run = (contender: ContenderName, overrides: Partial<RunResult>): Run => ({
  contender,
  caseName: 'plain',
  result: {
    jobsPerSecond: 1_000,
    totalCpuMicros: 100,
    producerCpuMicros: 10,
    workerCpuMicros: 20,
    daemonCpuMicros: 30,
    databaseCpuMicros: 40,
    commitsPerJob: 0.02,
    startLatencyMs: 4,
    putLatencyMs: 2,
    ...overrides,
  },
});
const quorateRuns = [
  run('quorate-1', { jobsPerSecond: 9_000, totalCpuMicros: 110 }),
  run('quorate-1', { jobsPerSecond: 1_500, totalCpuMicros: 500 }),
  run('quorate-1', { jobsPerSecond: 100, totalCpuMicros: 90 }),
  run('quorate-3', { jobsPerSecond: 700, commitsPerJob: 0.06, startLatencyMs: 10, putLatencyMs: 3 }),
];
const runs = [...quorateRuns, run('bullmq', { daemonCpuMicros: null, commitsPerJob: null, putLatencyMs: null })];

describe('library benchmark results', () => {
  it('evaluates each target on the medians of the runs', () => {
    expect(evaluateTargets(runs).map((row) => `${row.measured} ${row.comparison} ${row.verdict}`)).toEqual([
      '1.50 ≥ 1.5 met',
      '0.70 ≥ 0.8 missed',
      '1.10 ≤ 1 missed',
      '0.020 ≤ 0.05 met',
      '0.060 ≤ 0.05 missed',
      '2.00 ≤ 3 met',
      '3.33 ≤ 3 missed',
    ]);
  });

  it('omits the targets that depend on a queue that was not measured', () => {
    const labels = evaluateTargets(quorateRuns).map(({ label }) => label);
    expect(labels).toHaveLength(4);
    expect(labels.join()).not.toContain('BullMQ');
  });

  it('compares each case with the runs of BullMQ in the same case', () => {
    const delayed = [run('quorate-1', { jobsPerSecond: 300 }), run('bullmq', { jobsPerSecond: 400 })];
    const all = [...runs, ...delayed.map((other): Run => ({ ...other, caseName: 'delayed' }))];
    expect(evaluateTargets(all).at(-1)).toMatchObject({ measured: '0.75', comparison: '≥ 1.2', verdict: 'missed' });
    expect(renderResults(all)).toContain('| Plain jobs | 1500 (1.50 ×) | 700 (0.70 ×) | 1000 |');
    expect(renderResults(all)).toContain('| Delayed jobs | 300 (0.75 ×) | – | 400 |');
  });

  it('renders a column for each queue, with a dash for a metric that does not apply', () => {
    const text = renderResults(runs);
    expect(text).toContain('| Jobs per second | 1500 | 700 | 1000 |');
    expect(text).toContain('| etcd commits per job | 0.020 | 0.060 | – |');
    expect(text).toContain('| Jobs per second in each run | 9000, 1500, 100 | 700 | 1000 |');
  });
});
