/** A cluster-wide lock on one etcd key. The key is attached to a lease, so the lock is freed if its holder crashes. */
import type { EtcdClient } from '@quorate/etcd/api';
import { commit, grantLease } from './txn';

export type LockEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'leaseGrant' | 'leaseRevoke' | 'leaseKeepAliveOnce'>;

/**
 * A transaction comparison that is true only while one particular acquisition of a lock lasts. The key is deleted with
 * its lease, and the next holder creates it with a new create revision.
 */
export type Fence = { readonly kind: 'create-revision'; readonly key: string; readonly equals: bigint };

/** An acquired lock. `keep` renews the lease, and resolves to false if the lock was already lost. */
export type EtcdLock = {
  readonly keep: (signal: AbortSignal) => Promise<boolean>;
  readonly release: () => Promise<void>;
};

/** The timeout for revoking the lease. If revoking fails, the lease expires automatically. */
const RELEASE_TIMEOUT_MS = 3_000;

/**
 * Tries once to acquire the lock on `key`. `by` is stored in the key and must be unique to this attempt, so that
 * `commit` can recognize the write after a lost response. Throws the same errors as `commit`.
 * @returns The lock with its fence, or null if the lock is already held.
 */
export const tryLock = async (
  etcd: LockEtcd,
  { key, ttlSeconds, by }: { readonly key: string; readonly ttlSeconds: number; readonly by: string },
  signal: AbortSignal,
): Promise<(EtcdLock & { readonly fence: Fence }) | null> => {
  const lease = await grantLease({ etcd }, ttlSeconds, { signal });
  const release = (): Promise<void> =>
    etcd.leaseRevoke(lease, { timeoutMs: RELEASE_TIMEOUT_MS }).catch(() => undefined);
  const value = new TextEncoder().encode(JSON.stringify({ v: 1, by }));
  try {
    const compares = [{ kind: 'create-revision' as const, key, equals: 0n }];
    const result = await commit({ etcd }, { compares, then: [{ kind: 'put', key, value, lease }] }, { signal });
    const keep: EtcdLock['keep'] = async (renewSignal) =>
      (await etcd.leaseKeepAliveOnce(lease, { signal: renewSignal })).ttlSeconds > 0;
    if (result.ok) return { keep, release, fence: { kind: 'create-revision', key, equals: result.revision } };
  } catch (error) {
    await release();
    throw error;
  }
  await release();
  return null;
};
