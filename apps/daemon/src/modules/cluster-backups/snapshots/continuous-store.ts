/**
 * The etcd access of continuous backup: the uploader lock, the progress record and the revision history. Also writes
 * recorded changes into a restored snapshot during a replay.
 */
import { type ContinuousRecord, ContinuousRecordSchema } from '@quorate/core/cluster-backups/snapshots/continuous';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { type EtcdLock, tryLock } from '../../../platform/store/lock';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';

/** A change to one key. `value` is null for a deletion, and `lease` is 0n if the key has no lease. */
export type KeyChange = { readonly key: string; readonly value: Uint8Array | null; readonly lease: bigint };
export type Revision = { readonly revision: bigint; readonly changes: readonly KeyChange[] };

const codec = createCodec(ContinuousRecordSchema);
/** The TTL of the lock. Another replica takes over this long after the lock holder crashes. */
const LOCK_TTL_SECONDS = 2;
const READ_TIMEOUT_MS = 1_000;

export const createContinuousStore = (etcd: EtcdClient) => {
  const get = (signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(keys.continuous, { signal }));
  return {
    /** Returns the progress record, or null if it is missing or unreadable. */
    find: async (signal: AbortSignal): Promise<ContinuousRecord | null> => {
      const kv = await get(signal);
      return kv && tryDecode(codec, kv);
    },
    /**
     * Overwrites the progress record. A late write by a previous lock holder is harmless, because it is still accurate.
     */
    saveProgress: async (record: ContinuousRecord, signal: AbortSignal): Promise<void> => {
      const compares = [
        { kind: 'mod-revision' as const, key: keys.continuous, equals: (await get(signal))?.modRevision ?? 0n },
      ];
      await commit(
        { etcd },
        { compares, then: [{ kind: 'put', key: keys.continuous, value: codec.encode(record) }] },
        { signal },
      );
    },
    /** Waits until this replica holds the lock. Throws the signal's reason, or the errors of `commit`. */
    acquireLock: async (by: string, signal: AbortSignal): Promise<EtcdLock> => {
      for (;;) {
        const { kvs, revision } = await confirmedRead(etcd, () =>
          etcd.range({ prefix: keys.continuousLock, limit: 1 }, { signal }),
        );
        if (kvs.length > 0)
          for await (const _ of etcd.watch({ prefix: keys.continuousLock, fromRevision: revision + 1n, signal })) break;
        signal.throwIfAborted();
        const lock = await tryLock(etcd, { key: keys.continuousLock, ttlSeconds: LOCK_TTL_SECONDS, by }, signal);
        if (lock !== null) return lock;
      }
    },
    /** Revokes the lock's lease, whichever replica holds it. */
    revokeLock: async (signal: AbortSignal): Promise<void> => {
      const kv = await etcd.get(keys.continuousLock, { signal });
      if (kv !== null) await etcd.leaseRevoke(kv.lease, { signal });
    },
    /** Returns the latest revision. Without a quorum, returns the local member's revision with `isConfirmed: false`. */
    latestRevision: async (
      signal: AbortSignal,
    ): Promise<{ readonly revision: bigint; readonly isConfirmed: boolean }> => {
      const read = (serializable: boolean) =>
        etcd.range({ prefix: keys.ca, limit: 1, keysOnly: true, serializable }, { signal, timeoutMs: READ_TIMEOUT_MS });
      const confirmed = await read(false).catch(() => null);
      return { revision: (confirmed ?? (await read(true))).revision, isConfirmed: confirmed !== null };
    },
    /** Yields the complete revisions after `after`, in the batches that etcd sends. Watch errors are passed on. */
    history: async function* (after: bigint, signal: AbortSignal): AsyncGenerator<readonly Revision[]> {
      for await (const { events } of etcd.watch({ prefix: '', fromRevision: after + 1n, signal })) {
        const revisions: { revision: bigint; changes: KeyChange[] }[] = [];
        for (const { kind, kv } of events) {
          if (revisions.at(-1)?.revision !== kv.modRevision) revisions.push({ revision: kv.modRevision, changes: [] });
          revisions.at(-1)?.changes.push({ key: kv.key, value: kind === 'put' ? kv.value : null, lease: kv.lease });
        }
        yield revisions;
      }
    },
    /** Returns the remaining TTL of a lease in seconds, or 0 if the lease has expired. */
    leaseTimeToLive: async (lease: bigint, signal: AbortSignal): Promise<number> =>
      (await etcd.leaseTimeToLive(lease, { signal, timeoutMs: READ_TIMEOUT_MS })) ?? 0,
  };
};
export type ContinuousStore = ReturnType<typeof createContinuousStore>;

/** Returns whether a change is an update of the progress record, which by itself does not trigger an upload. */
export const isProgressUpdate = ({ key }: KeyChange): boolean => key === keys.continuous;

/** The size of one transaction, within etcd's default limits. */
const BATCH = { ops: 128, bytes: 512 * 1024 };
/** The minimum TTL of a recreated lease, which must outlive the write that uses it. */
const LEASE_MIN_SECONDS = 60;
const WRITE_TIMEOUT_MS = 60_000;

/**
 * Applies changes to restored data in a private etcd that has no other clients. Leases keep their IDs, because records
 * refer to them. A missing lease is granted with its remaining TTL. etcd write errors are passed on.
 */
export const applyChanges = async (
  etcd: Pick<EtcdClient, 'txn' | 'leaseGrant' | 'leaseTimeToLive' | 'leaseKeepAliveOnce'>,
  { changes, secondsLeft }: { readonly changes: readonly KeyChange[]; readonly secondsLeft: (lease: bigint) => number },
  signal: AbortSignal,
): Promise<void> => {
  const callOptions = { signal, timeoutMs: WRITE_TIMEOUT_MS };
  // Keep only the last change to each key. Skip the restore marker, so that the new cluster does not execute a restore
  // that the old cluster had decided on.
  const latestByKey = new Map(
    changes.flatMap((change) => (change.key === keys.restored ? [] : [[change.key, change]])),
  );
  const write = async (batch: readonly KeyChange[]): Promise<void> => {
    for (const lease of new Set(
      batch.flatMap((change) => (change.value === null || change.lease === 0n ? [] : [change.lease])),
    )) {
      const ttlSeconds = await etcd.leaseTimeToLive(lease, callOptions);
      if (ttlSeconds === null)
        await etcd.leaseGrant(Math.max(LEASE_MIN_SECONDS, secondsLeft(lease)), { ...callOptions, id: lease });
      else if (ttlSeconds < LEASE_MIN_SECONDS) await etcd.leaseKeepAliveOnce(lease, callOptions);
    }
    const then = batch.map(
      ({ key, value, lease }): Op => (value === null ? { kind: 'delete', key } : { kind: 'put', key, value, lease }),
    );
    if (then.length > 0) await etcd.txn({ compares: [], then }, callOptions);
  };
  let batch: KeyChange[] = [];
  let bytes: number = 0;
  // Retry once, because a short lease from the snapshot can expire between the check and the write.
  const flush = () => write(batch).catch(() => systemClock.sleep(READ_TIMEOUT_MS, signal).then(() => write(batch)));
  for (const change of latestByKey.values()) {
    const size = change.key.length + (change.value?.length ?? 0);
    if (batch.length === BATCH.ops || bytes + size > BATCH.bytes) {
      await flush();
      batch = [];
      bytes = 0;
    }
    batch.push(change);
    bytes += size;
  }
  await flush();
};
