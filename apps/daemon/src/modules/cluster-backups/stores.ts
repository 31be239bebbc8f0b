import type { EtcdClient } from '@quorate/etcd/api';
import { createBackupsStore } from './snapshots/store';

/** Creates the stores that several features share. A feature creates a store that only it uses. */
export const createBackupStores = (etcd: EtcdClient) => ({
  backups: createBackupsStore(etcd),
});
export type BackupStores = ReturnType<typeof createBackupStores>;
export type WithBackupStores = { readonly stores: BackupStores };
