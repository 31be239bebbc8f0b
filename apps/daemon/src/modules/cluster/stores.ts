import type { EtcdClient } from '@quorate/etcd/api';
import type { PlatformStores } from '../../platform/stores';
import { createMaintenanceStore } from './database/store';
import { createDutiesStore } from './definitions/duties';
import { createReplicasStore } from './definitions/replica';
import { createJoinsStore } from './join/store';
import { createJoinTokensStore } from './join/tokens-store';
import { createRejoinsStore } from './membership/rejoins-store';
import { createRemovalsStore } from './membership/removals-store';
import { createSuspensionStore } from './suspension/store';

/** Creates the stores that several features share. A feature creates a store that only it uses. */
export const createClusterStores = (etcd: EtcdClient, { events }: PlatformStores) => {
  const tokens = createJoinTokensStore(etcd);
  return {
    duties: createDutiesStore(etcd),
    joins: createJoinsStore(etcd, tokens),
    maintenance: createMaintenanceStore(etcd),
    suspension: createSuspensionStore(etcd),
    rejoins: createRejoinsStore(etcd),
    removals: createRemovalsStore(etcd, events),
    replicas: createReplicasStore(etcd),
    tokens,
  };
};
export type ClusterStores = ReturnType<typeof createClusterStores>;
export type WithClusterStores = { readonly stores: ClusterStores };
