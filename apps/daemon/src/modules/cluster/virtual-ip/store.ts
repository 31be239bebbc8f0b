import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { z } from 'zod';
import { type HoldingEtcd, holdKey } from '../../../platform/store/held-key';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';

const codec = createCodec(z.object({ v: z.literal(1), by: z.string() }));

/** `claim` tells one time that a replica was active from another. */
export type Active = { readonly name: string; readonly claim: string; readonly lease: bigint };

/** Which replica is active: one key on its lease. */
export const createActiveStore = (etcd: HoldingEtcd & Pick<EtcdClient, 'watch'>) => {
  const activeIn = (kv: KeyValue): Active => {
    const [name = '', claim = ''] = codec.decode(kv).value.by.split(' ');
    return { name, claim, lease: kv.lease };
  };
  return {
    /** As the cluster confirms it; null: nobody is. */
    get: async (signal: AbortSignal): Promise<Active | null> => {
      const kv = await etcd.get(keys.active, { signal });
      return kv === null ? null : activeIn(kv);
    },
    /** Null: somebody else is. */
    take: ({ name, claim }: Omit<Active, 'lease'>, ttlSeconds: number, signal: AbortSignal) =>
      holdKey(etcd, { key: keys.active, ttlSeconds, by: `${name} ${claim}` }, signal),
    /** Only for who knows that the address is not there any more. */
    end: ({ lease }: Active, signal: AbortSignal): Promise<void> => etcd.leaseRevoke(lease, { signal }),
    changes: (signal: AbortSignal): AsyncIterable<unknown> => etcd.watch({ prefix: keys.active, signal }),
  };
};
export type ActiveStore = ReturnType<typeof createActiveStore>;
