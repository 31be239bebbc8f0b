/** Creates and connects the features of the compute module. */
import { itemsIn } from '@quorate/core/config/address';
import type { ContextOf } from '../../platform/context';
import type { BackupHere } from '../backup/snapshots/here';
import type { SnapshotService } from '../backup/snapshots/service';
import type { ClusterModule } from '../cluster/module';
import type { DataModule } from '../data/module';
import type { JobsModule } from '../jobs/module';
import { openVmBackupsRoom } from './backups/service';
import { openConsolesRoom } from './consoles/service';
import { openNetworksRoom } from './networks/service';
import { followDepartures } from './nodes/departed-replicas';
import { createNodes } from './nodes/nodes';
import { openNodesRoom } from './nodes/service';
import { storagePoolScanKind, withDirectoryScans } from './pools/jobs/storage-pool-scan';
import { openPoolsRoom } from './pools/service';
import { openVmsRoom } from './vms/service';

type ComputeContext = ContextOf<
  typeof openNodesRoom | typeof openPoolsRoom | typeof openNetworksRoom | typeof openVmBackupsRoom | typeof openVmsRoom
> &
  Pick<BackupHere, 'backupPolicy' | 'paths'>;

type ComputeDeps = {
  readonly jobs: JobsModule;
  readonly cluster: ClusterModule;
  readonly data: DataModule;
  readonly snapshots: SnapshotService;
};

export const startComputeModule = (
  context: ComputeContext,
  { jobs: { fencing, queue }, cluster, data, snapshots }: ComputeDeps,
) => {
  const nodes = openNodesRoom(context, { proveToken: cluster.join.proveNodeToken, trusted: cluster.certs.ca.trusted });
  const { links, store } = nodes;
  const pools = openPoolsRoom(context, { links, nodes: nodes.all, files: data.files.forRooms, queue });
  const networks = openNetworksRoom(context, {
    links,
    nodes: async (signal) => nodes.last() ?? nodes.all(signal),
    objectStore: (signal) => context.backupPolicy.known(signal).then(() => context.backupPolicy.now().s3),
  });
  const backups = openVmBackupsRoom(context, { links, nodes: nodes.all, pools, policy: snapshots.forMachines, queue });
  const vms = openVmsRoom(context, {
    links,
    nodes: nodes.all,
    fencing,
    pools,
    networks,
    backups: backups.forMachines,
    queue,
  });

  // Listing, draining and deleting nodes use all the features above.
  const { backupsOn } = backups;
  const nodesService = createNodes({
    ...context,
    store,
    links,
    backupsOn,
    drain: vms.drain,
    poolsOf: pools.poolsOf,
    networksOf: networks.networksOf,
  });
  followDepartures(context, { store, backupsOn });

  const directoryScan = storagePoolScanKind({
    pools: itemsIn(context.config.workers.pools),
    directory: context.paths.scans,
    clock: context.clock,
  });
  return {
    nodeApi: nodes.door,
    metricsText: vms.metricsText,
    jobKinds: withDirectoryScans([directoryScan, ...pools.kinds, ...backups.kinds, ...vms.kinds]),
    services: {
      consoles: openConsolesRoom(context, links),
      images: pools.images,
      networks,
      nodes: nodesService,
      pools: pools.pools,
      vmBackups: backups.forPeople,
      vms: vms.vms,
    },
  };
};
