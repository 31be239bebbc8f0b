/** The entry point of the hosts module, which manages the operating systems of replicas and nodes. See DESIGN.md. */
import type { HostRelayRequest } from '@quorate/core/hosts/protocol';
import type { ContextOf } from '../../platform/context';
import type { ClusterModule } from '../cluster/module';
import type { ComputeModule } from '../compute/module';
import type { JobsModule } from '../jobs/module';
import { createHostCalls, relayHostCall } from './definitions/calls';
import { joinHosts, type ListClusterHosts } from './definitions/cluster-hosts';
import { createHostLock } from './definitions/lock';
import { startHostDisks } from './disks/service';
import { startInventory } from './inventory/service';
import { createHostNetworksService } from './network/service';
import type { OperationsContext } from './operations/deps';
import { startHostOperations } from './operations/service';
import type { ReplacementContext } from './replacement/deps';
import { startHostReplacements } from './replacement/service';
import type { ShutdownContext } from './shutdown/deps';
import { startShutdownService } from './shutdown/service';

type HostsContext = ContextOf<
  typeof createHostCalls | typeof createHostLock | typeof startHostDisks | typeof startInventory
> &
  OperationsContext &
  ShutdownContext &
  ReplacementContext;
type HostsDeps = {
  readonly cluster: ClusterModule;
  readonly compute: ComputeModule;
  readonly queue: JobsModule['queue'];
};

/** Returns the handlers for the requests of other replicas, which must work without quorum. */
export const createHostsReplicaApi = (context: HostsContext) => ({
  relayHostCall: (request: HostRelayRequest & { readonly caller: string }, signal: AbortSignal) =>
    relayHostCall(context, request, signal),
});
export type HostsReplicaApi = ReturnType<typeof createHostsReplicaApi>;

/** Starts the module's background loops, and returns its API services. */
export const startHostsModule = (context: HostsContext, { cluster, compute, queue }: HostsDeps) => {
  const { links, listNodes, pools, publishProblems } = compute.forHosts;
  const calls = createHostCalls(context, links);
  const lock = createHostLock(context, queue);
  const listHosts: ListClusterHosts = async (signal) => {
    const nodes = await listNodes(signal);
    return joinHosts(context.observer.feed.get().members, nodes);
  };
  const inventory = startInventory(context, { calls, listHosts, lock, publishProblems });
  const operationsDeps = { ...context, calls, compute, duties: cluster.duties, inventory, listHosts, lock };
  const { readRecords, refresh } = inventory;
  const disks = startHostDisks(context, { calls, listHosts, pools, publishProblems, readRecords, refresh });
  const networks = createHostNetworksService({
    ...operationsDeps,
    ha: compute.haSuspension,
    networks: compute.services.networks,
    links,
    queue,
    readRecords,
    refresh,
  });
  const replacementDeps = { calls, cluster, compute, inventory, listHosts, networks: networks.api, queue };
  const replacements = startHostReplacements(context, replacementDeps);
  return {
    jobKinds: [networks.kind, replacements.kind],
    metricsText: disks.metricsText,
    services: {
      hostDisks: disks.api,
      hostNetworks: networks.api,
      hostReplacements: replacements.api,
      hosts: inventory.api,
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
