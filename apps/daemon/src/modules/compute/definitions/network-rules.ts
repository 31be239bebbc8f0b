/**
 * Stores the allow and deny rules of networks, by network name. They are separate records because the default network
 * has no record.
 */
import { type NetworkRules, NetworkRulesSchema } from '@quorate/core/compute/network-rules';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, tryDecode } from '../../../platform/store/records';

const RULES = keysForKind('compute/network-rules');
/** The rules that apply to a network whose record cannot be read. */
const DENY_ALL: NetworkRules = { allow: [], deny: ['0.0.0.0/0'] };

export const networkRulesCodec = createCodec(NetworkRulesSchema.extend({ v: z.literal(1) }));

/** Creates the store of network rules. */
export const createNetworkRulesStore = (etcd: RecordsEtcd) => ({
  /** Returns the rules of all networks that have any, and the etcd revision of the read. */
  all: async (read: { readonly signal: AbortSignal; readonly serializable?: boolean }) => {
    const { kvs, revision } = await confirmedRead(etcd, () =>
      etcd.range({ prefix: RULES.prefix, serializable: read.serializable ?? false }, { signal: read.signal }),
    );
    const byNetwork = new Map<string, NetworkRules>();
    for (const kv of kvs) {
      const { allow, deny } = tryDecode(networkRulesCodec, kv) ?? DENY_ALL;
      byNetwork.set(kv.key.slice(RULES.prefix.length), { allow, deny });
    }
    return { byNetwork, revision };
  },
  /** `put` and `remove` return operations for a transaction that includes the allocation guard of the VM store. */
  put: (network: string, rules: NetworkRules): Op => ({
    kind: 'put',
    key: RULES.getKey(network),
    value: networkRulesCodec.encode({ v: 1, ...rules }),
  }),
  remove: (network: string): Op => ({ kind: 'delete', key: RULES.getKey(network) }),
});
export type NetworkRulesStore = ReturnType<typeof createNetworkRulesStore>;
