import { makeJobId } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { dropEdge, giveUpWaiting, meetDependencies, type Waiting } from './dependents-store';
import type { LaneWrite } from './lane';
import { encodeJson, putWaiting } from './records';

const idOf = (n: number) => makeJobId({ queueId: 'abc1234', shard: '05', priority: 5, nowMs: 1, tail: `0000000${n}` });
const ID = idOf(0);
const A = idOf(1);
const B = idOf(2);
const record: JobRecord = {
  v: 1,
  kind: 'test.run',
  queue: 'default',
  payload: {},
  createdAtMs: 0,
  createdBy: 'ada',
  attempts: 0,
  retry: { attempts: 25, first: 1_000, factor: 2, cap: 300_000 },
  after: [A, B],
  awaits: [A, B],
};
const waiting = (part: Partial<JobRecord> = {}): Waiting => {
  const stored = { ...record, ...part };
  return {
    id: ID,
    record: stored,
    awaits: stored.awaits ?? [],
    kv: { key: keys.jobs.waiting(ID), value: encodeJson(stored), createRevision: 3n, modRevision: 7n, lease: 0n },
  };
};
const seen = ({ ops, counts }: LaneWrite) => ({
  puts: Object.fromEntries(
    ops.flatMap((op) => (op.kind === 'put' ? [[op.key, JSON.parse(new TextDecoder().decode(op.value))]] : [])),
  ),
  deletes: ops.flatMap((op) => (op.kind === 'delete' ? [op.key] : [])).sort(),
  counts: counts.map(({ phase, by }) => [phase, by]),
});
const edgesOf = (...dependencies: string[]) => dependencies.map((one) => keys.jobs.dependent(one, ID));
const AS_READ = [{ kind: 'mod-revision', key: keys.jobs.waiting(ID), equals: 7n }];

describe('a job that waits for others', () => {
  it('is written with an edge from each, and has no time yet', () => {
    const { ops } = putWaiting(ID, record, 'scheduled');
    expect(ops.map(({ key }) => key)).toEqual([keys.jobs.waiting(ID), ...edgesOf(A, B)]);
  });

  it('goes on waiting for the others when one has succeeded', () => {
    const write = meetDependencies(waiting(), [A], { nowMs: 100, home: 'live' });
    expect(write.compares).toEqual(AS_READ);
    expect(seen(write)).toEqual({
      puts: { [keys.jobs.waiting(ID)]: { ...record, awaits: [B] } },
      deletes: edgesOf(A),
      counts: [],
    });
  });

  it('may run when all have, and remembers what it came after', () => {
    const write = meetDependencies(waiting(), [B, A], { nowMs: 100, home: 'live' });
    expect(write.compares).toEqual(AS_READ);
    const { puts, deletes, counts } = seen(write);
    const { awaits: _awaits, ...live } = record;
    expect(puts).toEqual({ [keys.jobs.live(ID)]: { ...live, readyAtMs: 100 } });
    expect(deletes).toEqual([keys.jobs.waiting(ID), keys.jobs.due(0, ID), ...edgesOf(A, B)].sort());
    expect(counts).toEqual([
      ['scheduled', -1],
      ['queued', 1],
    ]);
  });

  it('waits for its time when that is still to come, in the same place and counted as before', () => {
    const { puts, deletes, counts } = seen(
      meetDependencies(waiting({ runAtMs: 500 }), [A, B], { nowMs: 100, home: 'live' }),
    );
    expect(Object.keys(puts)).toEqual([keys.jobs.waiting(ID), keys.jobs.due(500, ID)]);
    expect(puts[keys.jobs.waiting(ID)]).not.toHaveProperty('awaits');
    expect(deletes).toEqual(edgesOf(A, B));
    expect(counts).toEqual([]);
    expect(
      Object.keys(seen(meetDependencies(waiting({ runAtMs: 50 }), [A, B], { nowMs: 100, home: 'live' })).puts),
    ).toEqual([keys.jobs.live(ID)]);
  });

  it('that is given up says why, leaves no edge, and frees its unique key', () => {
    const error = { code: 'DEPENDENCY_FAILED', message: 'it comes after …' };
    const write = giveUpWaiting(waiting({ uniqueKey: 'nightly' }), {
      error,
      nowMs: 100,
      bucket: { name: 'cancelled-1', lease: 9n },
    });
    expect(write.compares).toEqual(AS_READ);
    const { puts, deletes, counts } = seen(write);
    expect(puts[keys.jobs.over('cancelled', ID)]).toMatchObject({
      phase: 'cancelled',
      error,
      endedAtMs: 100,
      after: [A, B],
    });
    expect(puts[keys.jobs.over('cancelled', ID)]).not.toHaveProperty('awaits');
    expect(deletes).toEqual(expect.arrayContaining([keys.jobs.waiting(ID), ...edgesOf(A, B)]));
    expect(deletes.some((key) => key.includes('/unique/'))).toBe(true);
    expect(counts).toEqual([
      ['scheduled', -1],
      ['cancelled', 1],
    ]);
  });

  it('keeps its edges while it is there', () => {
    expect(dropEdge({ dependency: A, id: ID }).compares).toEqual([
      { kind: 'mod-revision', key: keys.jobs.waiting(ID), equals: 0n },
    ]);
  });
});
