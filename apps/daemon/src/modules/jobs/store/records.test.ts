import { changeJob, toFinishedJobRecord } from '@quorate/core/jobs/job-record';
import { text } from '@quorate/etcd/testing/bytes';
import { describe, expect, it } from 'vitest';
import { decodeJob, encodeJson } from './records';

const fresh = {
  v: 1,
  kind: 'test.run',
  queue: 'default',
  payload: { deep: [1, { a: null }] },
  createdAtMs: 5,
  createdBy: 'ada',
  attempts: 0,
  retry: { attempts: 25, first: 1_000, factor: 2, cap: 300_000 },
};
const toKeyValue = (value: Uint8Array) => ({ key: '/k', value, createRevision: 3n, modRevision: 4n, lease: 5n });
const read = (record: object) => decodeJob(toKeyValue(encodeJson(record))).value;

describe('decodeJob', () => {
  it('reads a record as it was written, with or without attempts', () => {
    expect(read(fresh)).toEqual(fresh);
    expect(read({ ...fresh, attempts: 2, timeoutMs: 5 })).toEqual({ ...fresh, attempts: 2, timeoutMs: 5 });
    expect(decodeJob(toKeyValue(encodeJson(fresh)))).toMatchObject({ createRevision: 3n, modRevision: 4n, lease: 5n });
  });

  it('hides fields from a newer version but preserves them until the job is finished', () => {
    const job = read({ ...fresh, strange: 1, retry: { ...fresh.retry, pause: 'long' } });
    expect(JSON.parse(JSON.stringify(job))).toEqual(fresh);

    const tried = changeJob(job, {
      attempts: 1,
      history: undefined,
      error: undefined,
      lost: undefined,
      runAtMs: undefined,
    });
    const finished = toFinishedJobRecord(tried, {
      phase: 'succeeded',
      startedAtMs: 6,
      endedAtMs: 7,
      result: null,
      fence: '8',
    });
    expect(JSON.parse(text(encodeJson(finished)))).toMatchObject({
      phase: 'succeeded',
      attempts: 1,
      strange: 1,
      retry: { attempts: 25, pause: 'long' },
    });
  });

  const invalidRecords: readonly object[] = [
    { ...fresh, v: 2 },
    { ...fresh, kind: 7 },
    { ...fresh, payload: [] },
    { ...fresh, payload: null },
    { ...fresh, createdAtMs: '5' },
    { ...fresh, retry: { attempts: 1, first: 1, factor: 2 } },
    { ...fresh, retry: { ...fresh.retry, cap: '1' } },
    { ...fresh, attempts: -1 },
    [],
  ];
  it.each(invalidRecords)('rejects an invalid record: %j', (record) => {
    expect(() => read(record)).toThrow('has an invalid format');
  });

  it('rejects invalid JSON', () => {
    expect(() => decodeJob(toKeyValue(new TextEncoder().encode('{broken')))).toThrow('/k');
  });
});
