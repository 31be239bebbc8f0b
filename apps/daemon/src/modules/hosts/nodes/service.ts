/** Connects the operations on nodes to the modules that store something on a node. */
import type { ContextOf, ServiceContext } from '../../../platform/context';
import type { JobQueue } from '../../jobs/service';
import type { NetworksModule } from '../../networks/module';
import type { NodesModule } from '../../nodes/module';
import type { StorageModule, StoragePort } from '../../storage/module';
import type { VmBackupsModule } from '../../vm-backups/module';
import type { VmsModule } from '../../vms/module';
import { createNodesApi, type NodesApi } from './api';
import { watchDepartures } from './departed-replicas';
import { registerDrain } from './drain';
import { createNodeReplacement } from './replacement';

export type NodeOperationsContext = ContextOf<typeof watchDepartures> &
  Pick<ServiceContext, 'clock' | 'etcd' | 'events' | 'generation' | 'operations' | 'resources' | 'signal'>;
export type NodeOperationsDeps = {
  readonly networks: NetworksModule;
  readonly nodes: NodesModule;
  readonly queue: JobQueue;
  readonly storage: StorageModule;
  readonly vmBackups: VmBackupsModule;
  readonly vms: VmsModule;
};

export const startNodeOperations = (
  context: NodeOperationsContext,
  { networks: { services }, nodes: { links, store }, queue, storage: { pools }, vmBackups, vms }: NodeOperationsDeps,
  { requireNoStorage }: Pick<StoragePort, 'requireNoStorage'>,
) => {
  const contents = { store, backupsOn: vmBackups.backups.backupsOn, imagesOnlyOn: pools.imagesOnlyOn };
  watchDepartures(context, { ...contents, requireNoStorage });
  const unguarded = createNodesApi({
    ...context,
    ...contents,
    links,
    ...vms.drains,
    countUnmanagedVms: vms.countUnmanagedVms,
    getPoolsByNode: pools.getPoolsByNode,
    warnAboutExposedBackups: pools.warnAboutExposedBackups,
    getNetworksByNode: services.networks.getNetworksByNode,
    describeNodeNetwork: services.networks.describeNodeNetwork,
  });
  const api: NodesApi & { readonly drain: ReturnType<typeof registerDrain> } = {
    ...unguarded,
    drain: registerDrain({ ...context, drains: vms.drains, vms: vms.services.vms, nodes: unguarded, queue }),
    // A user cannot delete a node that replicated storage needs.
    delete: async (input, mutation) => {
      await requireNoStorage(input.name, mutation.signal, { isForced: input.force === true });
      return unguarded.delete(input, mutation);
    },
  };
  return {
    api,
    /** Deletes a node of a lost site, also if replicated storage used it. */
    removeLostNode: unguarded.delete,
    replacement: createNodeReplacement({
      ...context,
      links,
      store,
      pools,
      isVmBusy: vms.drains.isBusy,
      lostVms: vms.lostVms,
      queue,
    }),
  };
};
export type NodeOperations = ReturnType<typeof startNodeOperations>;
