/**
 * Coordinates defragmentation, so that only one member in the cluster defragments at a time. The lock and the requests
 * of waiting members are attached to leases, so a crashed replica blocks no other replica.
 */
import type { EtcdClient } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { type LockEtcd, tryLock } from '../../../platform/store/lock';

export type MaintenanceEtcd = LockEtcd & Pick<EtcdClient, 'range'>;

/** `busy` is true while a member is being defragmented. `waitingMemberIds` are hexadecimal member IDs. */
export type DefragmentState = { readonly busy: boolean; readonly waitingMemberIds: readonly string[] };

type LockOptions = {
  readonly ttlSeconds: number;
  /** Identifies the attempt that holds the key. */
  readonly by: string;
};

/** Creates the store of the defragmentation lock and the waiting members. */
export const createMaintenanceStore = (etcd: MaintenanceEtcd) => ({
  state: async (signal: AbortSignal): Promise<DefragmentState> => {
    const lock = await confirmedRead(etcd, () => etcd.get(keys.defragmenting, { signal }));
    const { kvs } = await confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.defragmentRequests, keysOnly: true }, { signal }),
    );
    return { busy: lock !== null, waitingMemberIds: kvs.map(({ key }) => key.slice(keys.defragmentRequests.length)) };
  },
  /** Registers a member as waiting for the lock. Resolves to null if the member is already registered. */
  registerWaiter: (memberId: string, options: LockOptions, signal: AbortSignal) =>
    tryLock(etcd, { key: keys.defragmentRequest(memberId), ...options }, signal),
  /** Acquires the defragmentation lock. Resolves to null if the lock is held. */
  acquireLock: (options: LockOptions, signal: AbortSignal) =>
    tryLock(etcd, { key: keys.defragmenting, ...options }, signal),
});
export type MaintenanceStore = ReturnType<typeof createMaintenanceStore>;
