/** The entry point of the nodes module, which connects the replica to the agents and the host services. */
import type { ContextOf } from '../../platform/context';
import type { CertificatesModule } from '../certificates/module';
import type { ClusterModule } from '../cluster/module';
import { type RestartEventsContext, startRestartEvents } from './restart-events';
import { startNodesService } from './service';

type NodesDeps = { readonly certificates: CertificatesModule; readonly cluster: ClusterModule };

export const startNodesModule = (
  context: ContextOf<typeof startNodesService> & RestartEventsContext,
  { certificates, cluster }: NodesDeps,
) => {
  const nodes = startNodesService(context, {
    verifyToken: cluster.join.verifyNodeToken,
    trusted: certificates.ca.trusted,
  });
  startRestartEvents(context, nodes.links);
  return {
    ...nodes,
    /** Returns the nodes of the last read, and reads them only if there was none. */
    lastOrAll: async (signal: AbortSignal) => nodes.last() ?? nodes.all(signal),
    /** Returns the nodes of the last read, or none before the first read. */
    lastOrNone: () => nodes.last() ?? [],
    /** A cluster that is known to have no nodes has no VMs, and does not need to load the VM cache. */
    isKnownEmpty: (): boolean => nodes.last()?.length === 0,
  };
};
export type NodesModule = ReturnType<typeof startNodesModule>;
