/**
 * What fills the database: records by the beginning of their keys, with their bytes. Reads every record, page by page, from this member alone, so
 * that it works while nothing can be written. Where that takes long it goes on behind the caller, who is told what was counted last.
 */
import type { KeyFamily } from '@quorate/core/api/database';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { walkRecords } from '../../../platform/store/walk-records';

/** The largest first. `ageMs`: since the counting began. */
export type FamilySizes = {
  readonly families: readonly KeyFamily[];
  readonly isComplete: boolean;
  readonly ageMs: number;
};
type Found = Map<string, { keys: number; bytes: number }>;
type Counting = { readonly found: Found; readonly sinceMs: number; readonly done: Promise<void> };
/** `signal` ends a counting. */
type SizesDeps = {
  readonly etcd: Pick<EtcdClient, 'range'>;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  readonly signal: AbortSignal;
};

/** What was counted as quickly is counted anew for each caller. */
const QUICK_MS = 500;
/** Anything else is good for so many times as long as it took: who keeps asking costs a fiftieth of a processor. */
const GOOD_FOR = 50;
/** So long a caller waits where there is nothing to tell yet; then it is told of a part. */
const PATIENCE_MS = 8_000;

/** `version`: another one than at the last counting makes that worthless, as when space was given back. Throws as a read does. */
export const createFamilySizes = ({
  etcd,
  clock,
  signal,
}: SizesDeps): ((version: unknown, asking: AbortSignal) => Promise<FamilySizes>) => {
  let last: (Counting & { readonly tookMs: number; readonly version: unknown }) | null = null;
  let counting: Counting | null = null;
  const begin = (version: unknown): Counting => {
    const found: Found = new Map();
    const sinceMs = clock.monotonic();
    const done = countInto(found, etcd, signal)
      .then(() => {
        last = { found, sinceMs, done, version, tookMs: clock.monotonic() - sinceMs };
      })
      .finally(() => {
        counting = null;
      });
    // Whoever waits for it hears of a failure; the next caller begins anew.
    done.catch(() => undefined);
    return { found, sinceMs, done };
  };
  const told = ({ found, sinceMs }: Counting, isComplete: boolean) => ({
    families: sorted(found),
    isComplete,
    ageMs: Math.round(clock.monotonic() - sinceMs),
  });
  return async (version, asking) => {
    if (last !== null && last.tookMs > QUICK_MS && last.version === version) {
      if (clock.monotonic() - last.sinceMs > GOOD_FOR * last.tookMs) counting ??= begin(version);
      return told(last, true);
    }
    counting ??= begin(version);
    const mine = counting;
    const waiting = new AbortController();
    const patience = clock.sleep(PATIENCE_MS, AbortSignal.any([asking, waiting.signal])).then(() => false);
    return told(mine, await Promise.race([mine.done.then(() => true), patience]).finally(() => waiting.abort()));
  };
};

const countInto = async (found: Found, etcd: SizesDeps['etcd'], signal: AbortSignal): Promise<void> => {
  // Each page as it is then: a compaction meanwhile ends nothing.
  for await (const page of walkRecords(etcd, { prefix: '', revision: 0n }, signal)) {
    for (const { key, value } of page) {
      const name = groupOf(key);
      const group = found.get(name) ?? { keys: 0, bytes: 0 };
      found.set(name, { keys: group.keys + 1, bytes: group.bytes + Buffer.byteLength(key) + value.length });
    }
  }
};

const sorted = (found: ReadonlyMap<string, { keys: number; bytes: number }>): KeyFamily[] =>
  [...found].map(([name, of]) => ({ name, ...of })).sort((a, b) => b.bytes - a.bytes || inNaturalOrder(a.name, b.name));

/** `jobs/log` where there is more below it, `events` where there are only records; what is not ours keeps its first part: `/theirs/`. */
export const groupOf = (key: string): string => {
  if (!key.startsWith(keys.root)) return `/${key.split('/').find((part) => part !== '') ?? ''}/`;
  const [first = '', second = '', ...rest] = key.slice(keys.root.length).split('/');
  return rest.length > 0 ? `${first}/${second}` : first;
};
