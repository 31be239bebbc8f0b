/** Who defragments a member now, and who waits to: one member at a time in the whole cluster. All of it hangs on leases, so that nobody who died stands in the way. */
import type { EtcdClient } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { type HoldingEtcd, holdKey } from '../../../platform/store/held-key';
import { keys } from '../../../platform/store/keys';

export type MaintenanceEtcd = HoldingEtcd & Pick<EtcdClient, 'range'>;

/** `busy`: some member is being defragmented; `wishes`: members that wait for it. Ids in hex. */
export type DefragmentState = { readonly busy: boolean; readonly wishes: readonly string[] };

type Of = { readonly ttlSeconds: number /** Tells one try from another. */; readonly by: string };

export const createMaintenanceStore = (etcd: MaintenanceEtcd) => ({
  state: async (signal: AbortSignal): Promise<DefragmentState> => {
    const lock = await confirmedRead(etcd, () => etcd.get(keys.defragmenting, { signal }));
    const { kvs } = await confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.defragmentWishes, keysOnly: true }, { signal }),
    );
    return { busy: lock !== null, wishes: kvs.map(({ key }) => key.slice(keys.defragmentWishes.length)) };
  },
  /** Null: this member is waited for already. */
  wish: (memberId: string, of: Of, signal: AbortSignal) =>
    holdKey(etcd, { key: keys.defragmentWish(memberId), ...of }, signal),
  /** Null: another member has it. */
  begin: (of: Of, signal: AbortSignal) => holdKey(etcd, { key: keys.defragmenting, ...of }, signal),
});
export type MaintenanceStore = ReturnType<typeof createMaintenanceStore>;
