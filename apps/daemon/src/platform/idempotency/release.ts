/**
 * Deletes the records of generated idempotency keys that their clients have released. The deletions run in the
 * background, and many share a transaction. A deletion that is lost does no harm, because the record also expires.
 */
import { getKeyKind } from '@quorate/core/api/idempotency-keys';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../store/keys';
import { toJobRecordRange, toKeyName } from './retention';

type ReleaseDeps = {
  readonly etcd: Pick<EtcdClient, 'txn'>;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly signal: AbortSignal;
};

/** How long released keys are collected, and the delay after a failed transaction. */
const COLLECT_MS = 200;
/** Each key needs two of the 1,024 operations of a transaction. */
const KEYS_PER_TXN = 500;
/** Bounds the memory while etcd is unavailable. */
const MAX_PENDING_KEYS = 100_000;

/** Creates the function that releases a caller's keys. It returns immediately, and ignores chosen keys. */
export const createKeyRelease = ({ etcd, clock, signal }: ReleaseDeps) => {
  const pending: string[] = [];
  let isDraining = false;

  const deleteOldest = async (): Promise<void> => {
    const names = pending.slice(0, KEYS_PER_TXN);
    // A released key is never used again, so a late or repeated deletion is safe without a comparison.
    await etcd.txn({ compares: [], then: names.flatMap(toDeletions) }, { signal });
    pending.splice(0, names.length);
  };
  const drain = async (): Promise<void> => {
    isDraining = true;
    while (pending.length > 0 && !signal.aborted) {
      try {
        await clock.sleep(COLLECT_MS, signal);
        do await deleteOldest();
        while (pending.length >= KEYS_PER_TXN);
      } catch {
        // The keys are still pending. The health checks report an etcd that accepts no writes.
      }
    }
    isDraining = false;
  };

  return (identity: string, released: readonly string[]): void => {
    for (const key of released)
      if (pending.length < MAX_PENDING_KEYS && getKeyKind(key) === 'generated') pending.push(toKeyName(identity, key));
    if (!isDraining) void drain();
  };
};

/** Running mutations and the charges of project members are not deleted. */
const toDeletions = (name: string): Op[] => [
  { kind: 'delete', key: keys.storedResponse(name) },
  { kind: 'delete', ...toJobRecordRange(name) },
];
