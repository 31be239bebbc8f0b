import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { type LockEtcd, tryLock } from '../../../platform/store/lock';
import { createCodec } from '../../../platform/store/records';
import { watchForWakeUps } from '../../../platform/store/wake-watch';

// @stored etcd/active
export const codec = createCodec(z.object({ v: z.literal(1), by: z.string() }));

/** The active replica. `claim` is a random ID that distinguishes one acquisition of the virtual IP from another. */
export type ActiveReplica = { readonly name: string; readonly claim: string; readonly lease: bigint };

/** Creates the store of the key that names the active replica. The key is attached to that replica's lease. */
export const createVirtualIpStore = (etcd: LockEtcd & Pick<EtcdClient, 'watch'>) => {
  const decodeActiveReplica = (kv: KeyValue): ActiveReplica => {
    const [name = '', claim = ''] = codec.decode(kv).value.by.split(' ');
    return { name, claim, lease: kv.lease };
  };
  return {
    /** Returns the active replica from a linearizable read, or null if there is none. */
    get: async (signal: AbortSignal): Promise<ActiveReplica | null> => {
      const kv = await etcd.get(keys.active, { signal });
      return kv === null ? null : decodeActiveReplica(kv);
    },
    /** Tries to acquire the key. Resolves to null if another replica holds it. */
    tryAcquire: ({ name, claim }: Omit<ActiveReplica, 'lease'>, ttlSeconds: number, signal: AbortSignal) =>
      tryLock(etcd, { key: keys.active, ttlSeconds, by: `${name} ${claim}` }, signal),
    /** Revokes a holder's lease. The caller must know that the address is no longer assigned on that host. */
    revokeLease: ({ lease }: ActiveReplica, signal: AbortSignal): Promise<void> => etcd.leaseRevoke(lease, { signal }),
    changes: (signal: AbortSignal): AsyncIterable<unknown> => watchForWakeUps(etcd, { prefix: keys.active, signal }),
  };
};
export type VirtualIpStore = ReturnType<typeof createVirtualIpStore>;
