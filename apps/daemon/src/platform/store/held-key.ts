/** A key that one holder has at a time: it hangs on a lease, so that nobody who died stands in the way. */
import type { EtcdClient } from '@quorate/etcd/api';
import { commit, grantLease } from './txn';

export type HoldingEtcd = Pick<
  EtcdClient,
  'txn' | 'status' | 'get' | 'leaseGrant' | 'leaseRevoke' | 'leaseKeepAliveOnce'
>;

/** A comparison that holds as long as one holding of a key lasts: the key goes with its lease, and whoever takes it next creates it anew. */
export type Fence = { readonly kind: 'create-revision'; readonly key: string; readonly equals: bigint };

/** `keep` resolves to false when it was lost meanwhile. */
export type Held = { readonly keep: (signal: AbortSignal) => Promise<boolean>; readonly release: () => Promise<void> };

/** After this long a lease ends by itself. */
const RELEASE_MS = 3_000;

/** `by` tells one try from another. Null: somebody else has it. Throws as `commit` does. */
export const holdKey = async (
  etcd: HoldingEtcd,
  { key, ttlSeconds, by }: { readonly key: string; readonly ttlSeconds: number; readonly by: string },
  signal: AbortSignal,
): Promise<(Held & { readonly fence: Fence }) | null> => {
  const lease = await grantLease({ etcd }, ttlSeconds, { signal });
  const release = (): Promise<void> => etcd.leaseRevoke(lease, { timeoutMs: RELEASE_MS }).catch(() => undefined);
  const value = new TextEncoder().encode(JSON.stringify({ v: 1, by }));
  try {
    const compares = [{ kind: 'create-revision' as const, key, equals: 0n }];
    const result = await commit({ etcd }, { compares, then: [{ kind: 'put', key, value, lease }] }, { signal });
    const keep: Held['keep'] = async (at) => (await etcd.leaseKeepAliveOnce(lease, { signal: at })).ttlSeconds > 0;
    if (result.ok) return { keep, release, fence: { kind: 'create-revision', key, equals: result.revision } };
  } catch (error) {
    await release();
    throw error;
  }
  await release();
  return null;
};
