import type { DiffSnapshotInput, DiffSnapshotOutput, RecordChange, RecordDifference } from '@quorate/core/api/browse';
import { kindOf } from '@quorate/core/browse/kinds';
import { mergeSorted, type Pair } from '@quorate/core/browse/merge';
import type { KeyValue } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { readAhead } from '@quorate/kit/read-ahead';
import { pathOf, walkRecords } from '../../../platform/store/walk-records';
import { headOf } from './describe-record';
import type { ReadableSide } from './sides';

/** As in a search: a comparison that finds little says where to go on. */
export const COMPARE_MS = 2_000;
/** When opening the snapshot took all of that: some 3.5 s with a million records. */
const LEAST_MS = 500;

export type DiffWish = Pick<DiffSnapshotInput, 'prefix' | 'change' | 'includeInternal' | 'limit'> & {
  readonly after: string | undefined;
};
/** `last`: the path to go on behind; null: all is compared. */
export type SidesDiff = Pick<DiffSnapshotOutput, 'differences' | 'searched'> & { readonly last: string | null };

/**
 * What is different, in the order of the keys. Compared are the values: a revision means the same record only within one history, and a cluster that
 * was restored by hand has two.
 */
export const diffSides = async (
  [before, after]: readonly [ReadableSide, ReadableSide],
  wish: DiffWish,
  {
    clock,
    askedAt,
    signal,
  }: { readonly clock: Pick<Clock, 'monotonic'>; readonly askedAt: number; readonly signal: AbortSignal },
): Promise<SidesDiff> => {
  const until = Math.max(askedAt + COMPARE_MS, clock.monotonic() + LEAST_MS);
  const differences: RecordDifference[] = [];
  let searched = 0;
  const walk = ({ etcd, revision }: ReadableSide) =>
    readAhead(
      walkRecords(
        etcd,
        { prefix: wish.prefix, after: wish.after, revision, withoutBookkeeping: !wish.includeInternal },
        signal,
      ),
    );
  for await (const pairs of mergeSorted(walk(before), walk(after))) {
    for (const pair of pairs) {
      searched += 1;
      const change = changeOf(pair);
      if (change === null || (wish.change !== undefined && wish.change !== change)) continue;
      differences.push(differenceOf(pair, change));
      if (differences.length >= wish.limit) return { differences, searched, last: pathOf(pair.key) };
    }
    const last = pairs.at(-1);
    if (last !== undefined && clock.monotonic() > until) return { differences, searched, last: pathOf(last.key) };
  }
  return { differences, searched, last: null };
};

/** Null: the same. */
const changeOf = ({ before, after }: Pair<KeyValue>): RecordChange | null => {
  if (before === null) return 'added';
  if (after === null) return 'removed';
  return Buffer.compare(before.value, after.value) === 0 ? null : 'changed';
};

const differenceOf = ({ key, before, after }: Pair<KeyValue>, change: RecordChange): RecordDifference => {
  const path = pathOf(key);
  return { path, kind: kindOf(path), change, before: before && headOf(before), after: after && headOf(after) };
};
