import { systemClock } from '@quorate/kit/clock';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { KnownQueue } from '../store/queues-store';
import { readySinceMs } from '../worker/job-notes';
import { admitWithin, createLimits } from './limits';

const NEVER = new AbortController().signal;
const queueOf = (name: string, part: Partial<KnownQueue> = {}): KnownQueue => ({
  v: 1,
  name,
  isPaused: false,
  replicaLimit: null,
  clusterLimit: null,
  modRevision: 7n,
  ...part,
});
const oneOf = (queueId: string) => ({ queueId, count: 1 });
const refuse = async (): Promise<never> => {
  throw new Error('etcd was asked');
};
const limitsOf = (...queues: readonly [string, KnownQueue][]) => {
  const limits = createLimits({
    etcd: { txn: refuse, range: refuse },
    clock: systemClock,
    signal: NEVER,
    self: () => 'w1',
    crew: () => ['w1'],
    poke: () => undefined,
  });
  limits.heard(new Map(queues));
  return limits;
};

describe('the jobs that are admitted', () => {
  it('are never more of a queue than it has places, its first ones, and it is said which had too few', () => {
    const queues = fc.constantFrom('a', 'b', 'c');
    fc.assert(
      fc.property(fc.array(queues), fc.dictionary(queues, fc.integer({ min: -3, max: 9 })), (names, places) => {
        const jobs = names.map((name, at) => ({ name, at, count: 1 + (at % 3) }));
        const { admitted, short } = admitWithin(jobs, ({ name }) => name, new Map(Object.entries(places)));
        const oneByOne = (some: readonly (typeof jobs)[number][], of: string) =>
          some.flatMap(({ name, at, count }) => Array(name === of ? count : 0).fill(at));
        for (const name of ['a', 'b', 'c']) {
          expect(oneByOne(admitted, name)).toEqual(oneByOne(jobs, name).slice(0, Math.max(0, places[name] ?? 0)));
          expect(short.has(name)).toBe(oneByOne(admitted, name).length < oneByOne(jobs, name).length);
        }
      }),
    );
  });
});

describe('limits', () => {
  it('ask etcd nothing for queues that have none, and let each claim compare the rules of its queues', async () => {
    const limits = limitsOf(['q1', queueOf('mail')], ['q2', queueOf('mail', { kind: 'my.kind' })]);
    const { admitted, guard } = await limits.admit(['q1', 'q2', 'q1'].map(oneOf));
    expect([admitted.length, guard.ops.length]).toEqual([3, 0]);
    // Both classes follow one record.
    expect(guard.compares).toEqual([expect.objectContaining({ kind: 'mod-revision', equals: 7n })]);
  });

  it('apply to all classes of a queue', () => {
    const limits = limitsOf(
      ['q1', queueOf('mail', { isPaused: true })],
      ['q2', queueOf('mail', { replica: 'n1' })],
      ['q3', queueOf('other', { clusterLimit: 4 })],
    );
    expect(['q1', 'q2', 'q3', 'unknown'].map(limits.open)).toEqual([0, 0, 4, 0]);
    expect(['q1', 'q3'].map(limits.isLimited)).toEqual([false, true]);
  });

  it('let nothing of a paused or unknown queue pass', async () => {
    const limits = limitsOf(['q1', queueOf('mail', { isPaused: true })], ['q2', queueOf('other')]);
    expect((await limits.admit(['q1', 'q2', 'q9'].map(oneOf))).admitted).toEqual([oneOf('q2')]);
  });

  it('tell of freed places for limited queues alone', () => {
    const limits = limitsOf(['q1', queueOf('mail')], ['q2', queueOf('other', { clusterLimit: 1 })]);
    expect(limits.freed(['mail', 'mail']).ops).toEqual([]);
    expect(limits.freed(['mail', 'other', 'other']).ops).toHaveLength(1);
  });
});

describe('the moment a job might have begun', () => {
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

  it('is its making, its time, or the end of the attempt before', () => {
    expect(readySinceMs(job)).toBe(100);
    expect(readySinceMs({ ...job, readyAtMs: 5_000 })).toBe(5_000);
    expect(readySinceMs({ ...job, attempts: 1, history: [attempt] })).toBe(300);
  });

  it('is not known of a job that was handed back, or queued again by a person', () => {
    expect(readySinceMs({ ...job, history: [{ ...attempt, outcome: 'handed-back' }] })).toBeNull();
  });
});

describe('what a claim compares that is written together with its jobs', () => {
  const plain = queueOf('default');

  it('is the record of the queue that a class belongs to, once', () => {
    const limits = limitsOf(['q1', plain], ['q2', queueOf('default', { replica: 'n1' })]);
    const guard = limits.plainGuard(['q1', 'q2']);
    expect(guard?.ops).toEqual([]);
    expect(guard?.compares).toMatchObject([{ kind: 'mod-revision', equals: 7n }]);
  });

  it('is nothing that could be compared for queues that are paused, limited cluster-wide or not known', () => {
    for (const part of [{ isPaused: true }, { clusterLimit: 5 }])
      expect([part, limitsOf(['q1', plain], ['q3', queueOf('other', part)]).plainGuard(['q1', 'q3'])]).toEqual([
        part,
        null,
      ]);
    expect(limitsOf(['q1', plain]).plainGuard(['q1', 'q9'])).toBeNull();
  });
});
