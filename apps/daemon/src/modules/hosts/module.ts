/** The entry point of the hosts module, which manages the operating systems of replicas and nodes. See DESIGN.md. */
import type { HostRelayRequest } from '@quorate/core/hosts/protocol';
import type { ContextOf } from '../../platform/context';
import type { ClusterModule } from '../cluster/module';
import type { ComputeModule } from '../compute/module';
import type { JobsModule } from '../jobs/module';
import { createHostCalls, relayHostCall } from './definitions/calls';
import { joinHosts, type ListClusterHosts } from './definitions/cluster-hosts';
import { createHostLock } from './definitions/lock';
import { createStorageGuards, type StorageGuards } from './definitions/storage-guards';
import { startDeviceHealth } from './devices/health';
import { withReservations } from './devices/reservations';
import { createDevicesServices } from './devices/service';
import { startHostDisks } from './disks/service';
import { startInventory } from './inventory/service';
import { createHostNetworksService } from './network/service';
import type { OperationsContext, OperationsDeps } from './operations/deps';
import { startHostOperations } from './operations/service';
import type { ReplacementContext } from './replacement/deps';
import { startHostReplacements } from './replacement/service';
import type { ShutdownContext } from './shutdown/deps';
import { startShutdownService } from './shutdown/service';
import type { StorageContext } from './storage/deps';
import { type HostStorage, startHostStorage } from './storage/service';

type HostsContext = ContextOf<
  | typeof createHostCalls
  | typeof createHostLock
  | typeof startDeviceHealth
  | typeof startHostDisks
  | typeof startInventory
> &
  OperationsContext &
  ShutdownContext &
  ReplacementContext &
  StorageContext;
type HostsDeps = {
  readonly cluster: ClusterModule;
  readonly compute: ComputeModule;
  readonly queue: JobsModule['queue'];
  readonly snapshots: OperationsDeps['snapshots'];
};

/** Returns the handlers for the requests of other replicas, which must work without quorum. */
export const createHostsReplicaApi = (context: HostsContext) => ({
  relayHostCall: (request: HostRelayRequest & { readonly caller: string }, signal: AbortSignal) =>
    relayHostCall(context, request, signal),
});
export type HostsReplicaApi = ReturnType<typeof createHostsReplicaApi>;

/** What lower modules need to know about replicated storage. */
export type StoragePort = Pick<StorageGuards, 'findBlockers' | 'requireNoStorage'> & Pick<HostStorage, 'readPool'>;

/** Starts the module's background loops, and returns its API services. */
export const startHostsModule = (context: HostsContext, { cluster, compute, queue, snapshots }: HostsDeps) => {
  const { links, listNodes, pools, publishProblems } = compute.forHosts;
  const calls = withReservations(createHostCalls(context, links), context.resources);
  const lock = createHostLock(context, queue);
  const listHosts: ListClusterHosts = async (signal) => {
    const nodes = await listNodes(signal);
    return joinHosts(context.observer.feed.get().members, nodes);
  };
  const inventory = startInventory(context, { calls, listHosts, lock, publishProblems });
  const { readRecords, refresh } = inventory;
  const disksDeps = { calls, listHosts, pools, publishProblems, readRecords, refresh };
  const storage = startHostStorage(context, { ...disksDeps, links, lock, queue });
  const storageGuards = createStorageGuards({ listHosts, readRecords, storage });
  const disks = startHostDisks(context, { ...disksDeps, storageGuards });
  startDeviceHealth(context, disksDeps);
  const shared = { calls, compute, inventory, listHosts, storageGuards };
  const operationsDeps = {
    ...context,
    ...shared,
    duties: cluster.duties,
    lock,
    storage,
    snapshots,
    upgrades: cluster.upgrades,
  };
  const networks = createHostNetworksService({
    ...operationsDeps,
    ha: compute.haSuspension,
    networks: compute.services.networks,
    links,
    planStorageMove: (host, signal) => storage.planMove({ host, guards: storageGuards }, signal),
    queue,
    readRecords,
    refresh,
  });
  const replacementDeps = { ...shared, cluster, networks: networks.api, queue };
  const replacements = startHostReplacements(context, replacementDeps);
  return {
    jobKinds: [networks.kind, replacements.kind, storage.kind],
    metricsText: async () => (await disks.metricsText()) + (await storage.metricsText()),
    storageGuards: { ...storageGuards, readPool: storage.readPool },
    services: {
      ...createDevicesServices(context, disksDeps),
      hostDisks: disks.api,
      hostNetworks: networks.api,
      hostReplacements: replacements.api,
      hosts: inventory.api,
      storage: storage.api,
      hostOperations: startHostOperations(operationsDeps),
      clusterShutdown: startShutdownService(context, {
        calls,
        listHosts,
        lock,
        publishProblems,
        guests: compute.guestShutdown,
        readReports: inventory.readRecords,
      }),
    },
  };
};
