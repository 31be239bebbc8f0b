import type { EtcdClient } from '@quorate/etcd/api';
import { createRestoreStore } from './restore/store';

/** Creates the stores that several features share. A feature creates a store that only it uses. */
export const createRestoreStores = (etcd: EtcdClient) => ({ restores: createRestoreStore(etcd) });
export type WithRestoreStores = { readonly stores: ReturnType<typeof createRestoreStores> };
