import { describe, expect, it } from 'vitest';
import type { KvOperation, KvRequest, KvResult } from '../traffic/kv-operations';
import { findViolations } from './linearizability';

type Span = readonly [startMs: number, endMs: number];

const call = ([startMs, endMs]: Span, request: KvRequest, result: KvResult): KvOperation => ({
  key: 'k',
  startMs,
  endMs,
  request,
  result,
});
const put = (span: Span, value: string, version: number) =>
  call(span, { kind: 'put', value }, { kind: 'written', version });
const get = (span: Span, value: string | null, version: number) =>
  call(span, { kind: 'get' }, { kind: 'read', value, version });
const create = (span: Span, value: string, result: KvResult) =>
  call(span, { kind: 'put', value, ifVersion: 0 }, result);
const lostPut = (span: Span, value: string) => call(span, { kind: 'put', value }, { kind: 'unknown' });
const remove = (span: Span, result: KvResult = { kind: 'deleted' }) => call(span, { kind: 'delete' }, result);

const VALID: Record<string, readonly KvOperation[]> = {
  'reads before and after a concurrent put': [put([0, 9], 'a', 1), get([1, 2], null, 0), get([3, 4], 'a', 1)],
  'concurrent puts that take effect in reverse order': [put([0, 5], 'a', 2), put([1, 6], 'b', 1), get([7, 8], 'a', 2)],
  'one winner of a race': [
    create([0, 5], 'a', { kind: 'rejected', version: 1 }),
    create([1, 6], 'b', { kind: 'written', version: 1 }),
  ],
  'an unknown put that never takes effect': [lostPut([0, 1], 'a'), get([2, 3], null, 0)],
  'an unknown put that takes effect late': [lostPut([0, 1], 'a'), put([2, 3], 'b', 1), get([4, 5], 'a', 2)],
  'a deletion of an unknown put': [
    lostPut([0, 1], 'a'),
    remove([2, 3]),
    remove([4, 5], { kind: 'rejected', version: 0 }),
  ],
};

const INVALID: Record<string, readonly KvOperation[]> = {
  'a stale read': [put([0, 1], 'a', 1), put([2, 3], 'b', 2), get([4, 5], 'a', 1)],
  'a lost put': [put([0, 1], 'a', 1), get([2, 3], null, 0)],
  'a read that goes back during a put': [put([0, 9], 'a', 1), get([1, 2], 'a', 1), get([3, 4], null, 0)],
  'a read of a future value': [get([0, 1], 'a', 1), put([2, 3], 'a', 1)],
  'two winners of a race': [
    create([0, 5], 'a', { kind: 'written', version: 1 }),
    create([1, 6], 'b', { kind: 'written', version: 2 }),
  ],
  'a rejection without a conflict': [create([0, 1], 'a', { kind: 'rejected', version: 0 })],
  'a rejected put that takes effect': [
    put([0, 1], 'a', 1),
    create([2, 3], 'b', { kind: 'rejected', version: 1 }),
    get([4, 5], 'b', 2),
  ],
  'an unknown put that takes effect twice': [
    lostPut([0, 1], 'a'),
    get([2, 3], 'a', 1),
    put([4, 5], 'b', 2),
    get([6, 7], 'a', 3),
  ],
  'two deletions of one value': [put([0, 1], 'a', 1), remove([2, 5]), remove([3, 6])],
  'a version that decreases across keys': [put([0, 1], 'a', 2), { ...put([2, 3], 'b', 1), key: 'other' }],
  'a version that two keys share': [put([0, 3], 'a', 1), { ...put([1, 2], 'b', 1), key: 'other' }],
};

describe('findViolations', () => {
  it.each(Object.entries(VALID))('accepts %s', (_name, history) => {
    expect(findViolations(history)).toEqual([]);
  });

  it.each(Object.entries(INVALID))('rejects %s', (_name, history) => {
    expect(findViolations(history)).toHaveLength(1);
  });
});
