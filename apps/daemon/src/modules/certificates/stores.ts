import type { EtcdClient } from '@quorate/etcd/api';
import { createCaStore } from './ca-store';
import { createClusterKeyStore } from './cluster-key-store';
import { createRecoveryKitStore } from './recovery-kit-store';
import { createRevocationsStore } from './revocations-store';

/** Creates the stores that several features share. A feature creates a store that only it uses. */
export const createCertificateStores = (etcd: EtcdClient) => ({
  ca: createCaStore(etcd),
  clusterKey: createClusterKeyStore(etcd),
  revocations: createRevocationsStore(etcd),
  recoveryKits: createRecoveryKitStore(etcd),
});
export type CertificateStores = ReturnType<typeof createCertificateStores>;
export type WithCertificateStores = { readonly stores: CertificateStores };
