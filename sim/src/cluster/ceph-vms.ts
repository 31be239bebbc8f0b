/** Lets a simulated cluster run VMs on replicated storage. */
import { installHostService } from '../models/host-service/install';
import { enableStorage } from '../workloads/storage';
import type { Cluster, ClusterOptions } from './cluster';
import { startVmCluster } from './vms';

/** Like `startVmCluster`, with replicated storage on one disk of each host. Its pool is `DEFAULT_STORAGE_POOL`. */
export const startCephVmCluster = async (options: ClusterOptions = {}): Promise<Cluster> => {
  const cluster = await startVmCluster({ ...options, install: [installHostService, ...(options.install ?? [])] });
  await enableStorage(cluster);
  return cluster;
};
