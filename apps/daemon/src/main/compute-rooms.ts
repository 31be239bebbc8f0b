/** Opens the rooms that are about machines, in this order. They are opened before the queue, which runs their kinds of jobs, and started once it is there. */
import { backupsOnlyOn, type VmBackup } from '@quorate/core/api/vm-backups';
import type { VmTask } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { Fencing } from '../platform/context';
import type { DeclaredJobKind } from '../modules/jobs/job-kind';
import { openConsolesRoom } from '../modules/compute/consoles/service';
import type { FilesRoom } from '../modules/data/files/service';
import type { openJobsRoom } from '../modules/jobs/queue/service';
import { openNetworksRoom } from '../modules/compute/networks/service';
import { openNodesRoom } from '../modules/compute/nodes/service';
import { openPoolsRoom } from '../modules/compute/pools/service';
import { undoneGeneration } from '../modules/backup/recovery/undone';
import { openVmBackupsRoom } from '../modules/compute/backups/service';
import { openVmsRoom } from '../modules/compute/vms/service';
import type { ReplicaContext } from './replica-context';

type Queue = ReturnType<typeof openJobsRoom>;

type Before = Pick<Parameters<typeof openNodesRoom>[1], 'proveToken' | 'trusted'> & {
  readonly fencing: Fencing;
  readonly files: FilesRoom['forRooms'];
  readonly policy: Parameters<typeof openVmBackupsRoom>[1]['policy'];
};

export const openComputeRooms = (context: ReplicaContext, { fencing, files, policy, ...before }: Before) => {
  let started: Queue | null = null;
  const queue = (): Queue => {
    if (started === null) throw new AppError('STARTING', { message: 'the job queue is still starting' });
    return started;
  };
  const nodes = openNodesRoom(context, {
    ...before,
    undoneGeneration: () => undoneGeneration(context),
    drain: (node, change): Promise<VmTask[]> => machines.drain(node, change),
    poolsOf: (signal): Promise<(node: string) => string[]> => storage.poolsOf(signal),
    networksOf: (signal): Promise<(node: string) => readonly string[]> => networks.networksOf(signal),
    backupsOn: async (node, signal): Promise<VmBackup[]> => {
      const shared = (await storage.usable(signal)).flatMap(({ place, isShared }) => (isShared ? [place.name] : []));
      return backupsOnlyOn(node, await backups.forPeople.list({}, signal), shared);
    },
  });
  const storage = openPoolsRoom(context, { links: nodes.links, nodes: nodes.all, files, queue });
  const networks = openNetworksRoom(context, {
    links: nodes.links,
    nodes: async (signal) => nodes.last() ?? nodes.all(signal),
    objectStore: (signal) => context.backupPolicy.known(signal).then(() => context.backupPolicy.now().s3),
  });
  const backups = openVmBackupsRoom(context, { links: nodes.links, nodes: nodes.all, pools: storage, policy, queue });
  const machines = openVmsRoom(context, {
    links: nodes.links,
    nodes: nodes.all,
    fencing,
    pools: storage,
    networks,
    backups: backups.forMachines,
    queue,
  });
  const kinds: readonly DeclaredJobKind[] = [...storage.kinds, ...backups.kinds, ...machines.kinds];
  return {
    nodes,
    kinds,
    metricsText: machines.metricsText,
    /** What the edges are given. */
    start: (opened: Queue) => {
      started = opened;
      return {
        nodes: nodes.forPeople,
        pools: storage.pools,
        images: storage.images,
        networks,
        vms: machines.vms,
        vmBackups: backups.forPeople,
        consoles: openConsolesRoom(context, nodes.links),
      };
    },
  };
};
