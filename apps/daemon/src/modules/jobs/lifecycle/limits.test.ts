import { systemClock } from '@quorate/kit/clock';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { KnownQueue } from '../store/queues-store';
import { readySinceMs } from './job-metrics';
import { admitWithin, createLimits } from './limits';

const NEVER = new AbortController().signal;
const makeQueue = (name: string, overrides: Partial<KnownQueue> = {}): KnownQueue => ({
  v: 1,
  name,
  isPaused: false,
  replicaLimit: null,
  clusterLimit: null,
  modRevision: 7n,
  ...overrides,
});
const oneJobIn = (queueId: string) => ({ queueId, count: 1 });
const failOnRead = async (): Promise<never> => {
  throw new Error('unexpected etcd read');
};
const makeLimits = (...queues: readonly [string, KnownQueue][]) => {
  const limits = createLimits({
    etcd: { txn: failOnRead, range: failOnRead },
    clock: systemClock,
    signal: NEVER,
    self: () => 'w1',
    workerIds: () => ['w1'],
    wake: () => undefined,
  });
  limits.setQueues(new Map(queues));
  return limits;
};

describe('admitWithin', () => {
  it('admits the first jobs of each queue up to its capacity, and reports the queues that are full', async () => {
    const queues = fc.constantFrom('a', 'b', 'c');
    await fc.assert(
      fc.property(fc.array(queues), fc.dictionary(queues, fc.integer({ min: -3, max: 9 })), (names, places) => {
        const jobs = names.map((name, index) => ({ name, at: index, count: 1 + (index % 3) }));
        const { admitted, short } = admitWithin(jobs, ({ name }) => name, new Map(Object.entries(places)));
        const expandJobs = (groups: readonly (typeof jobs)[number][], queueName: string) =>
          groups.flatMap(({ name, at: index, count }) => Array(name === queueName ? count : 0).fill(index));
        for (const name of ['a', 'b', 'c'] as const) {
          expect(expandJobs(admitted, name)).toEqual(expandJobs(jobs, name).slice(0, Math.max(0, places[name])));
          expect(short.has(name)).toBe(expandJobs(admitted, name).length < expandJobs(jobs, name).length);
        }
      }),
    );
  });
});

describe('createLimits', () => {
  it('does not read etcd for unlimited queues, and compares the queue record in each claim', async () => {
    const limits = makeLimits(['q1', makeQueue('mail')], ['q2', makeQueue('mail', { kind: 'my.kind' })]);
    const { admitted, guard } = await limits.admit(['q1', 'q2', 'q1'].map(oneJobIn));
    expect([admitted.length, guard.ops.length]).toEqual([3, 0]);
    // Both classes use the same queue record.
    expect(guard.compares).toEqual([expect.objectContaining({ kind: 'mod-revision', equals: 7n })]);
  });

  it('applies the rules to all classes of a queue', () => {
    const limits = makeLimits(
      ['q1', makeQueue('mail', { isPaused: true })],
      ['q2', makeQueue('mail', { replica: 'n1' })],
      ['q3', makeQueue('other', { clusterLimit: 4 })],
    );
    expect(['q1', 'q2', 'q3', 'unknown'].map(limits.claimableCount)).toEqual([0, 0, 4, 0]);
    expect(['q1', 'q3'].map(limits.isLimited)).toEqual([false, true]);
  });

  it('admits no jobs of a paused or unknown queue', async () => {
    const limits = makeLimits(['q1', makeQueue('mail', { isPaused: true })], ['q2', makeQueue('other')]);
    expect((await limits.admit(['q1', 'q2', 'q9'].map(oneJobIn))).admitted).toEqual([oneJobIn('q2')]);
  });

  it('writes the freed-capacity signal only for limited queues', () => {
    const limits = makeLimits(['q1', makeQueue('mail')], ['q2', makeQueue('other', { clusterLimit: 1 })]);
    expect(limits.freed(['mail', 'mail']).ops).toEqual([]);
    expect(limits.freed(['mail', 'other', 'other']).ops).toHaveLength(1);
  });
});

describe('readySinceMs', () => {
  const job = {
    v: 1 as const,
    kind: 'a',
    queue: 'q',
    payload: {},
    createdAtMs: 100,
    createdBy: 'ada',
    attempts: 0,
    retry: { attempts: 1, first: 1, factor: 1, cap: 1 },
  };
  const attempt = {
    number: 1,
    replica: 'n1',
    worker: 'w',
    startedAtMs: 200,
    endedAtMs: 300,
    outcome: 'worker-lost' as const,
    error: null,
  };

  it('returns the creation time, the ready time or the end of the previous attempt', () => {
    expect(readySinceMs(job)).toBe(100);
    expect(readySinceMs({ ...job, readyAtMs: 5_000 })).toBe(5_000);
    expect(readySinceMs({ ...job, attempts: 1, history: [attempt] })).toBe(300);
  });

  it('returns null for a job that was released or manually retried', () => {
    expect(readySinceMs({ ...job, history: [{ ...attempt, outcome: 'released' }] })).toBeNull();
  });
});

describe('the guard of an immediate claim', () => {
  const plain = makeQueue('default');

  it('compares the queue record once for all classes of the queue', () => {
    const limits = makeLimits(['q1', plain], ['q2', makeQueue('default', { replica: 'n1' })]);
    const guard = limits.guardIfUnlimited(['q1', 'q2']);
    expect(guard?.ops).toEqual([]);
    expect(guard?.compares).toMatchObject([{ kind: 'mod-revision', equals: 7n }]);
  });

  it('is null for queues that are paused, limited cluster-wide or unknown', () => {
    for (const overrides of [{ isPaused: true }, { clusterLimit: 5 }])
      expect([
        overrides,
        makeLimits(['q1', plain], ['q3', makeQueue('other', overrides)]).guardIfUnlimited(['q1', 'q3']),
      ]).toEqual([overrides, null]);
    expect(makeLimits(['q1', plain]).guardIfUnlimited(['q1', 'q9'])).toBeNull();
  });
});
