/**
 * Finds out which lanes must be repaired. An idle node does the same small amount of work, however many networks it
 * has.
 */
import { listOutsideServers } from './dnsmasq-network';
import type { Host } from './host';
import type { HostResolver } from './host-resolver';
import type { Reconciler } from './reconciler';

/** Creates the supervisor. It does nothing while `getReconciler` returns null. */
export const createSupervisor = (host: Host, getReconciler: () => Reconciler | null) => {
  let hostResolver: HostResolver | undefined;
  let turn = 0;

  const replaceExited = async ({ lanes, shared }: Reconciler, isThorough: boolean): Promise<void> => {
    for (const { name, namespace } of await host.listExited(isThorough)) {
      const vni = Number(/-(\d+)$/.exec(namespace)?.[1]);
      const lane = [...lanes.values()].find(({ model }) => model.getOverlay()?.vni === vni);
      // Every reload of HAProxy leaves a process behind that exits later.
      const isProxy = name.startsWith('haproxy-');
      if (isProxy) lane?.getOverlayNetwork()?.recheckProxy();
      if (Number.isNaN(vni)) shared.wake(true);
      else lane?.wake(!isProxy);
    }
  };

  const superviseDns = async ({ dns, getMesh, wakeAll }: Reconciler): Promise<void> => {
    const previous = hostResolver;
    hostResolver = await dns.readHost();
    if (hostResolver !== previous) wakeAll();
    const { servers } = hostResolver;
    const ownServers = (getMesh()?.overlays ?? []).map(listOutsideServers);
    // A network's own servers are only reordered, so the state of the last one does not matter.
    dns.probe(new Set(ownServers.flatMap((own) => (own.length > 0 ? own.slice(0, -1) : servers))));
  };

  return {
    /** Reacts to the changes that can be detected without starting a process. */
    supervise: async (): Promise<void> => {
      const reconciler = getReconciler();
      if (reconciler === null) return;
      await superviseDns(reconciler);
      await replaceExited(reconciler, false);
      reconciler.superviseRules();
      for (const lane of [reconciler.shared, ...reconciler.lanes.values()]) lane.retryIfDue();
      await Promise.all(
        [...reconciler.lanes.values()].map((lane) => lane.getOverlayNetwork()?.closeFailedConnections()),
      );
    },
    /** Compares the shared parts with the kernel, and then all networks or the next one in turn. */
    repair: async (networks: 'all' | 'next'): Promise<void> => {
      const reconciler = getReconciler();
      if (reconciler === null) return;
      await replaceExited(reconciler, true);
      await reconciler.shared.run(true);
      reconciler.collectGarbage();
      const lanes = [...reconciler.lanes.values()];
      turn += 1;
      if (networks === 'all') await Promise.all(lanes.map((lane) => lane.run(true)));
      else lanes[turn % lanes.length]?.wake(true);
    },
  };
};
