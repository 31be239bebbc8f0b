/** Opens the rooms that are about machines, in this order. They are opened before the queue, which runs their kinds of jobs, and started once it is there. */
import { backupsOnlyOn, type VmBackup } from '@quorate/core/api/vm-backups';
import type { VmTask } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { Fencing } from '../here';
import type { DeclaredJobKind } from '../kit/job-kind';
import { openConsolesRoom } from '../services/consoles/open';
import type { FilesRoom } from '../services/files/open';
import type { openJobsRoom } from '../services/jobs/open';
import { openNetworksRoom } from '../services/networks/open';
import { openNodesRoom } from '../services/nodes/open';
import { openPoolsRoom } from '../services/pools/open';
import { undoneGeneration } from '../services/recovery/undone';
import { openVmBackupsRoom } from '../services/vm-backups/open';
import { openVmsRoom } from '../services/vms/open';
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
