/**
 * Measures what fills the etcd database, by key family (keys with a common prefix). The scan reads every record from
 * the local member only, so it works while the cluster rejects writes. A slow scan continues in the background, and
 * callers receive the previous result.
 */
import type { KeyFamily } from '@quorate/core/api/database';
import { compareNatural } from '@quorate/core/text/natural-order';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { walkRecords } from '../../../platform/store/walk-records';

/** The result of a scan, with the largest family first. `ageMs` is the time since the scan started. */
export type FamilySizes = {
  readonly families: readonly KeyFamily[];
  readonly isComplete: boolean;
  readonly ageMs: number;
};
type Totals = Map<string, { keys: number; bytes: number }>;
type Scan = { readonly totals: Totals; readonly sinceMs: number; readonly done: Promise<void> };
/** `signal` aborts a running scan. */
type SizesDeps = {
  readonly etcd: Pick<EtcdClient, 'range'>;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  readonly signal: AbortSignal;
};

/** A scan that takes no longer than this is not cached. */
const FAST_SCAN_MS = 500;
/** A slower scan is cached for this multiple of its duration, so constant polling uses at most 2% of a CPU. */
const CACHE_TIME_FACTOR = 50;
/** The time that a caller waits if no result is cached. After that, the caller receives a partial result. */
const WAIT_TIMEOUT_MS = 8_000;

/**
 * Returns a function that reports the size of each key family, and that passes on read errors. A `version` that differs
 * from that of the last scan invalidates the cache, for example after space was freed.
 */
export const createFamilySizes = ({
  etcd,
  clock,
  signal,
}: SizesDeps): ((version: unknown, callerSignal: AbortSignal) => Promise<FamilySizes>) => {
  let lastScan: (Scan & { readonly tookMs: number; readonly version: unknown }) | null = null;
  let activeScan: Scan | null = null;
  const startScan = (version: unknown): Scan => {
    const totals: Totals = new Map();
    const sinceMs = clock.monotonic();
    const done = countInto(totals, etcd, signal)
      .then(() => {
        lastScan = { totals, sinceMs, done, version, tookMs: clock.monotonic() - sinceMs };
      })
      .finally(() => {
        activeScan = null;
      });
    // Callers that wait for the scan receive the error, and the next caller starts a new scan.
    done.catch(() => undefined);
    return { totals, sinceMs, done };
  };
  const toResult = ({ totals, sinceMs }: Scan, isComplete: boolean) => ({
    families: sortBySize(totals),
    isComplete,
    ageMs: Math.round(clock.monotonic() - sinceMs),
  });
  return async (version, callerSignal) => {
    if (lastScan !== null && lastScan.tookMs > FAST_SCAN_MS && lastScan.version === version) {
      if (clock.monotonic() - lastScan.sinceMs > CACHE_TIME_FACTOR * lastScan.tookMs) activeScan ??= startScan(version);
      return toResult(lastScan, true);
    }
    activeScan ??= startScan(version);
    const scan = activeScan;
    const timerController = new AbortController();
    const timeout = clock
      .sleep(WAIT_TIMEOUT_MS, AbortSignal.any([callerSignal, timerController.signal]))
      .then(() => false);
    return toResult(
      scan,
      await Promise.race([scan.done.then(() => true), timeout]).finally(() => timerController.abort()),
    );
  };
};

const countInto = async (totals: Totals, etcd: SizesDeps['etcd'], signal: AbortSignal): Promise<void> => {
  // Read each page at the latest revision, so that a concurrent compaction does not fail the scan.
  for await (const page of walkRecords(etcd, { prefix: '', revision: 0n }, signal)) {
    for (const { key, value } of page) {
      const name = getKeyFamily(key);
      const group = totals.get(name) ?? { keys: 0, bytes: 0 };
      totals.set(name, { keys: group.keys + 1, bytes: group.bytes + Buffer.byteLength(key) + value.length });
    }
  }
};

const sortBySize = (totals: ReadonlyMap<string, { keys: number; bytes: number }>): KeyFamily[] =>
  [...totals]
    .map(([name, sizes]) => ({ name, ...sizes }))
    .sort((a, b) => b.bytes - a.bytes || compareNatural(a.name, b.name));

/**
 * Returns a key's family: the first two path segments if more follow (`jobs/log`), and otherwise the first (`events`).
 * A key outside of Quorate's prefix yields its first segment between slashes (`/registry/`).
 */
export const getKeyFamily = (key: string): string => {
  if (!key.startsWith(keys.root)) return `/${key.split('/').find((part) => part !== '') ?? ''}/`;
  const [first = '', second = '', ...rest] = key.slice(keys.root.length).split('/');
  return rest.length > 0 ? `${first}/${second}` : first;
};
