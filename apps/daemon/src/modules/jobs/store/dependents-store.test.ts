import { makeJobId } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { cancelWaitingJob, dropEdge, meetDependencies, type WaitingJob } from './dependents-store';
import { getBacklogBytes } from './job-bytes';
import { encodeJson, putWaiting } from './records';
import type { QueueWrite } from './write-channel';

const makeId = (n: number) =>
  makeJobId({ queueId: 'abc1234', shard: '05', priority: 5, nowMs: 1, tail: `0000000${n}` });
const ID = makeId(0);
const A = makeId(1);
const B = makeId(2);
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
const makeWaitingJob = (overrides: Partial<JobRecord> = {}): WaitingJob => {
  const stored = { ...record, ...overrides };
  return {
    id: ID,
    record: stored,
    awaits: stored.awaits ?? [],
    kv: { key: keys.jobs.waiting(ID), value: encodeJson(stored), createRevision: 3n, modRevision: 7n, lease: 0n },
  };
};
const summarize = ({ ops, counts }: QueueWrite) => ({
  puts: Object.fromEntries(
    ops.flatMap((op) => (op.kind === 'put' ? [[op.key, JSON.parse(new TextDecoder().decode(op.value))]] : [])),
  ),
  deletes: ops.flatMap((op) => (op.kind === 'delete' ? [op.key] : [])).sort(),
  counts: counts.map(({ phase, by }) => [phase, by]),
});
const edgeKeys = (...dependencies: string[]) => dependencies.map((dependency) => keys.jobs.dependent(dependency, ID));
const UNCHANGED_COMPARES = [{ kind: 'mod-revision', key: keys.jobs.waiting(ID), equals: 7n }];

describe('the writes for a job with dependencies', () => {
  it('store one edge per dependency and no due key', () => {
    const { ops } = putWaiting(ID, record, 'scheduled');
    expect(ops.map(({ key }) => key)).toEqual([keys.jobs.waiting(ID), ...edgeKeys(A, B)]);
  });

  it('keep the job waiting when only one dependency has succeeded', () => {
    const write = meetDependencies(makeWaitingJob(), [A], 100);
    expect(write.compares).toEqual(UNCHANGED_COMPARES);
    expect(summarize(write)).toEqual({
      puts: { [keys.jobs.waiting(ID)]: { ...record, awaits: [B] } },
      deletes: edgeKeys(A),
      counts: [],
    });
  });

  it('queue the job when all dependencies have succeeded, and keep its "after" list', () => {
    const write = meetDependencies(makeWaitingJob(), [B, A], 100);
    expect(write.compares).toEqual(UNCHANGED_COMPARES);
    const { puts, deletes, counts } = summarize(write);
    const { awaits: _awaits, ...ready } = record;
    expect(puts).toEqual({
      [keys.jobs.standalone(ID)]: { ...ready, readyAtMs: 100 },
      [keys.jobs.open(ID)]: { v: 1, kind: record.kind, attempt: 1 },
    });
    expect(deletes).toEqual([keys.jobs.waiting(ID), keys.jobs.due(0, ID), ...edgeKeys(A, B)].sort());
    expect(counts).toEqual([
      ['scheduled', -1],
      ['queued', 1],
    ]);
  });

  it('keep the job scheduled, with unchanged counts, if its run time is in the future', () => {
    const { puts, deletes, counts } = summarize(meetDependencies(makeWaitingJob({ runAtMs: 500 }), [A, B], 100));
    expect(Object.keys(puts)).toEqual([keys.jobs.waiting(ID), keys.jobs.due(500, ID)]);
    expect(puts[keys.jobs.waiting(ID)]).not.toHaveProperty('awaits');
    expect(deletes).toEqual(edgeKeys(A, B));
    expect(counts).toEqual([]);
    expect(Object.keys(summarize(meetDependencies(makeWaitingJob({ runAtMs: 50 }), [A, B], 100)).puts)).toEqual([
      keys.jobs.standalone(ID),
      keys.jobs.open(ID),
    ]);
  });

  it('cancel the job with an error, delete its edges and release its unique key', () => {
    const error = { code: 'DEPENDENCY_FAILED', message: 'it comes after …' };
    const write = cancelWaitingJob(makeWaitingJob({ uniqueKey: 'nightly' }), {
      error,
      nowMs: 100,
    });
    expect(write.compares).toEqual(UNCHANGED_COMPARES);
    const { puts, deletes, counts } = summarize(write);
    expect(puts[keys.jobs.finished('cancelled', ID)]).toMatchObject({
      phase: 'cancelled',
      error,
      endedAtMs: 100,
      after: [A, B],
    });
    expect(puts[keys.jobs.finished('cancelled', ID)]).not.toHaveProperty('awaits');
    expect(deletes).toEqual(expect.arrayContaining([keys.jobs.waiting(ID), ...edgeKeys(A, B)]));
    expect(deletes.some((key) => key.includes('/unique/'))).toBe(true);
    expect(counts).toEqual([
      ['scheduled', -1],
      ['cancelled', 1],
      ['failedBytes', expect.any(Number)],
      ['backlogBytes', -getBacklogBytes({ ...record, uniqueKey: 'nightly' })],
    ]);
  });

  it('delete a stale edge only if the waiting job does not exist', () => {
    expect(dropEdge({ dependency: A, id: ID }).compares).toEqual([
      { kind: 'mod-revision', key: keys.jobs.waiting(ID), equals: 0n },
    ]);
  });
});
