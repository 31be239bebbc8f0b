import { changeJob, overRecordOf } from '@quorate/core/jobs/job-record';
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
const kvOf = (value: Uint8Array) => ({ key: '/k', value, createRevision: 3n, modRevision: 4n, lease: 5n });
const read = (record: object) => decodeJob(kvOf(encodeJson(record))).value;

describe('the record of a job', () => {
  it('is read as it was written, tried before or not', () => {
    expect(read(fresh)).toEqual(fresh);
    expect(read({ ...fresh, attempts: 2, timeoutMs: 5 })).toEqual({ ...fresh, attempts: 2, timeoutMs: 5 });
    expect(decodeJob(kvOf(encodeJson(fresh)))).toMatchObject({ createRevision: 3n, modRevision: 4n, lease: 5n });
  });

  it('keeps what a newer version put into it until the job is over, and shows it to nobody', () => {
    const job = read({ ...fresh, strange: 1, retry: { ...fresh.retry, pause: 'long' } });
    expect(JSON.parse(JSON.stringify(job))).toEqual(fresh);

    const tried = changeJob(job, {
      attempts: 1,
      history: undefined,
      error: undefined,
      lost: undefined,
      runAtMs: undefined,
    });
    const over = overRecordOf(tried, { phase: 'succeeded', startedAtMs: 6, endedAtMs: 7, result: null, fence: '8' });
    expect(JSON.parse(text(encodeJson(over)))).toMatchObject({
      phase: 'succeeded',
      attempts: 1,
      strange: 1,
      retry: { attempts: 25, pause: 'long' },
    });
  });

  const broken: readonly object[] = [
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
  it.each(broken)('is refused when it does not fit: %j', (record) => {
    expect(() => read(record)).toThrow('has an invalid format');
  });

  it('is refused when it is no JSON', () => {
    expect(() => decodeJob(kvOf(new TextEncoder().encode('{broken')))).toThrow('/k');
  });
});
