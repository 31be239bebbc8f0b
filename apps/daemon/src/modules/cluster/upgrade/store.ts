import { type UploadedPackage, UploadedPackageSchema } from '@quorate/core/cluster/programs';
import { type Upgrade, UpgradeSchema } from '@quorate/core/cluster/upgrade';
import type { EtcdClient } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { watchForWakeUps } from '../../../platform/store/wake-watch';

/** Yields for each change to the upgrade record or to the uploaded package's record, until the signal aborts. */
export const watchUpgrade = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  watchForWakeUps(etcd, { prefix: keys.upgrade, signal });

/** Creates the store of the latest upgrade. The upgrade is a single record, so any leader can continue it. */
export const createUpgradeStore = (etcd: RecordsEtcd) => {
  const upgrades = createRecords(etcd, { schema: UpgradeSchema, prefix: keys.upgrade, getKey: () => keys.upgrade });
  return {
    get: (read: ReadOptions = {}): Promise<Stored<Upgrade> | null> => upgrades.get('', read),
    /**
     * Replaces the previous upgrade with a new one. Returns false if the record changed concurrently or a replica is
     * being admitted.
     */
    begin: async (upgrade: Upgrade, before: Stored<Upgrade> | null, write: CommitOptions = {}): Promise<boolean> => {
      const compares = [
        { kind: 'mod-revision' as const, key: keys.upgrade, equals: before?.modRevision ?? 0n },
        { kind: 'create-revision' as const, key: keys.admission, equals: 0n },
      ];
      return (
        await commit(
          { etcd },
          { compares, then: [{ kind: 'put', key: keys.upgrade, value: upgrades.codec.encode(upgrade) }] },
          write,
        )
      ).ok;
    },
    /** Updates the upgrade. Returns false if the record changed concurrently. */
    change: (next: Upgrade, before: Stored<Upgrade>, write: CommitOptions = {}): Promise<boolean> =>
      upgrades.replace('', { value: next, expected: before.modRevision }, write),
  };
};
export type UpgradeStore = ReturnType<typeof createUpgradeStore>;

/** Creates the store of the record that identifies the latest uploaded package. */
export const createUploadedPackageStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, {
    schema: UploadedPackageSchema,
    prefix: keys.uploadedPackage,
    getKey: () => keys.uploadedPackage,
  });
  return {
    get: async (read: ReadOptions = {}): Promise<UploadedPackage | null> =>
      (await records.get('', read))?.value ?? null,
    /** Stores the record, replacing any previous one. */
    put: async (uploaded: UploadedPackage, write: CommitOptions = {}): Promise<void> => {
      for (let isDone = false; !isDone; ) {
        const before = await records.get('', { signal: write.signal });
        isDone = await (before === null
          ? records.create('', uploaded, write)
          : records.replace('', { value: uploaded, expected: before.modRevision }, write));
      }
    },
    /** Deletes the record, unless another version has been uploaded in the meantime. */
    remove: async (version: string, write: CommitOptions = {}): Promise<void> => {
      const before = await records.get('', { signal: write.signal });
      if (before?.value.version !== version) return;
      const compares = [{ kind: 'mod-revision' as const, key: keys.uploadedPackage, equals: before.modRevision }];
      await commit({ etcd }, { compares, then: [{ kind: 'delete', key: keys.uploadedPackage }] }, write);
    },
  };
};
export type UploadedPackageStore = ReturnType<typeof createUploadedPackageStore>;
