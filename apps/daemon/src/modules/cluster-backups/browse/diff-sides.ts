// Computes one page of the differences between two sides, each of which is a backup or the live store.

import type { DiffSnapshotInput, DiffSnapshotOutput, RecordChange, RecordDifference } from '@quorate/core/api/browse';
import { getRecordKind } from '@quorate/core/browse/kinds';
import { mergeSorted, type Pair } from '@quorate/core/browse/merge';
import type { KeyValue } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { readAhead } from '@quorate/kit/read-ahead';
import { keyToPath, walkRecords } from '../../../platform/store/walk-records';
import { toRecordHead } from './describe-record';
import type { ReadableSide } from './sides';

/** The time limit of a request. After it, the comparison returns the differences so far and where to continue. */
export const COMPARE_TIME_LIMIT_MS = 2_000;
/**
 * The minimum time for comparing, in case opening the backup used up the time limit. Opening takes about 3.5 seconds
 * for a million records.
 */
const MIN_COMPARE_MS = 500;

export type DiffOptions = Pick<DiffSnapshotInput, 'prefix' | 'change' | 'includeInternal' | 'limit'> & {
  readonly after: string | undefined;
};
/** One page of differences. `last` is the path after which to continue, or null if the comparison is complete. */
export type SidesDiff = Pick<DiffSnapshotOutput, 'differences' | 'searched'> & { readonly last: string | null };

/**
 * Lists the differences in key order. Values are compared instead of revisions, because revisions are comparable only
 * within one history, and a manually restored cluster has two.
 */
export const diffSides = async (
  [before, after]: readonly [ReadableSide, ReadableSide],
  options: DiffOptions,
  {
    clock,
    requestedAtMs,
    signal,
  }: { readonly clock: Pick<Clock, 'monotonic'>; readonly requestedAtMs: number; readonly signal: AbortSignal },
): Promise<SidesDiff> => {
  const deadline = Math.max(requestedAtMs + COMPARE_TIME_LIMIT_MS, clock.monotonic() + MIN_COMPARE_MS);
  const differences: RecordDifference[] = [];
  let searched = 0;
  const walk = ({ etcd, revision }: ReadableSide) =>
    readAhead(
      walkRecords(
        etcd,
        { prefix: options.prefix, after: options.after, revision, withoutBookkeeping: !options.includeInternal },
        signal,
      ),
    );
  let previous: Pair<KeyValue> | undefined;
  for await (const pairs of mergeSorted(walk(before), walk(after))) {
    const isLate = previous !== undefined && clock.monotonic() > deadline;
    for (const pair of pairs) {
      // A page ends only in front of another record, so that the last page never has a cursor.
      if (previous !== undefined && (isLate || differences.length >= options.limit))
        return { differences, searched, last: keyToPath(previous.key) };
      previous = pair;
      searched += 1;
      const change = classifyChange(pair);
      if (change !== null && (options.change ?? change) === change) differences.push(toDifference(pair, change));
    }
  }
  return { differences, searched, last: null };
};

/** Returns how the record differs, or null if both values are equal. */
const classifyChange = ({ before, after }: Pair<KeyValue>): RecordChange | null => {
  if (before === null) return 'added';
  if (after === null) return 'removed';
  return Buffer.compare(before.value, after.value) === 0 ? null : 'changed';
};

const toDifference = ({ key, before, after }: Pair<KeyValue>, change: RecordChange): RecordDifference => {
  const path = keyToPath(key);
  return {
    path,
    kind: getRecordKind(path),
    change,
    before: before && toRecordHead(before),
    after: after && toRecordHead(after),
  };
};
