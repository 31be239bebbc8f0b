import { describe, expect, it, vi } from 'vitest';
import { createFit, fitMemory } from './fit-memory';
import { silentLogger } from './logger';

describe('fitMemory', () => {
  it('gives back what nobody holds any more, and ends with its signal', async () => {
    const stop = new AbortController();
    let held: number[][] | null = Array.from({ length: 40 }, () => Array.from({ length: 50_000 }, (_, at) => at / 3));
    const fullBytes = process.memoryUsage().heapUsed;
    expect(held).toHaveLength(40);
    held = null;
    const loop = fitMemory({ signal: stop.signal, logger: silentLogger });
    await vi.waitFor(
      () => {
        loop.wake();
        expect(process.memoryUsage().heapUsed).toBeLessThan(fullBytes - 8_000_000);
      },
      { timeout: 20_000, interval: 200 },
    );
    stop.abort();
    await loop.done;
    expect(loop.status().state).toBe('stopped');
  });
});

describe('createFit', () => {
  const answers = (...seconds: readonly (number | 'burst')[]) => {
    const judge = createFit();
    return seconds.map((one) => judge(one));
  };
  const seconds = (count: number, utilization: number): readonly number[] => Array.from({ length: count }, () => utilization);

  it('is quick after three busy seconds in a row, once', () => {
    expect(answers(0.9, 0.9, 0.9, 0.9, 0.9)).toEqual([null, null, 'quick', null, null]);
    expect(answers(0.9, 0.9, 0.3, 0.9, 0.9)).toEqual([null, null, null, null, null]);
  });

  it('is quick at once in a burst of changes, once, and not small again because the seconds before it were idle', () => {
    expect(answers(...seconds(8, 0.01), 'burst', 'burst', 0.01).slice(8)).toEqual(['quick', null, null]);
  });

  it('is steady after nine seconds in a row that were not idle, once', () => {
    expect(answers(...seconds(11, 0.2))).toEqual([...Array(8).fill(null), 'steady', null, null]);
    expect(answers(...seconds(8, 0.2), 0.01, ...seconds(8, 0.2))).not.toContain('steady');
  });

  it('is steady too where it mostly waits for a processor', () => {
    const judge = createFit();
    expect(seconds(9, 0.05).map((used) => judge(used, 0.8))).toContain('steady');
  });

  it('is not steady where it only waits long to be idle', () => {
    const judge = createFit();
    expect(seconds(20, 0.015).map((used) => judge(used, 0.8))).not.toContain('steady');
  });

  it('is small after ten seconds that were idle on average, and again after ten more', () => {
    expect(answers(...seconds(9, 0.01))).not.toContain('small');
    expect(answers(...seconds(20, 0.01)).flatMap((answer, at) => (answer === null ? [] : [at, answer]))).toEqual([9, 'small', 19, 'small']);
    expect(answers(...seconds(9, 0.05), 0.6, ...seconds(9, 0.05))).not.toContain('small');
    expect(answers(...seconds(5, 0.05), 0.2, ...seconds(4, 0.05))).toContain('small');
  });
});
