import type { EtcdClient } from '@quorate/etcd/api';
import { expect, it } from 'vitest';
import { pathToKey } from '../../../platform/store/walk-records';
import { COMPARE_TIME_LIMIT_MS, diffSides } from './diff-sides';
import type { ReadableSide } from './sides';

const toSide = (paths: readonly string[]): ReadableSide => {
  const record = { value: Buffer.from('{}'), createRevision: 1n, modRevision: 1n, version: 1n, lease: 0n };
  const records = paths.map((path) => ({ ...record, key: pathToKey(path) }));
  const range = async ({ from = '', before }: { from?: string; before?: string }) => {
    const kvs = records.filter(({ key }) => key >= from && (before === undefined || key < before));
    return { kvs, more: false, count: BigInt(kvs.length), revision: 1n };
  };
  return { name: 'side', revision: 1n, etcd: { range: range as unknown as EtcdClient['range'] } };
};

/** Compares two records with an empty side. Each reading of the clock advances it by `stepMs`. */
const diff = async (limit: number, stepMs = 0) => {
  let nowMs = 0;
  const monotonic = () => {
    nowMs += stepMs;
    return nowMs;
  };
  const { differences, last } = await diffSides(
    [toSide(['schedules/a', 'schedules/b']), toSide([])],
    { prefix: 'schedules/', includeInternal: true, limit, after: undefined },
    { clock: { monotonic }, requestedAtMs: 0, signal: new AbortController().signal },
  );
  return { count: differences.length, last };
};

it('returns a cursor only if a record is left', async () => {
  expect(await diff(1)).toEqual({ count: 1, last: 'schedules/a' });
  expect(await diff(2)).toEqual({ count: 2, last: null });
});

it('returns no cursor if the time limit passes at the last record', async () => {
  expect(await diff(50, COMPARE_TIME_LIMIT_MS)).toEqual({ count: 2, last: null });
});
