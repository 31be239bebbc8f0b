/** What the hosts module needs from the VM service to shut the cluster down and to follow its power-on. */

import type { RunningGuest } from '@quorate/core/hosts/shutdown-plan';
import { MAX_CHANGED_VMS, vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import type { ShutdownRecord } from '../../resources/definitions/shutdown';
import type { VmsDeps } from '../state/deps';
import { fetchVmStatuses } from '../state/queries';
import { planStartOrder } from '../state/start-order';

const CALL_TIMEOUT_MS = 2_000;

/** Creates the operations. They throw the errors of etcd, but no error of a node. */
export const createGuestShutdown = (deps: VmsDeps) => ({
  /**
   * Returns the VMs that have a process. For a node that sends heartbeats but does not respond, its last reports count.
   * A VM without a record has its ID as its name, no project, and the start order 0.
   */
  listRunning: async (signal: AbortSignal): Promise<RunningGuest[]> => {
    const [nodes, cache] = await Promise.all([deps.nodes(signal), deps.store.read(signal)]);
    const alive = nodes.flatMap(({ name, isAlive }) => (isAlive ? [name] : []));
    const statuses = await fetchVmStatuses(deps, alive, signal);
    const getLastReports = (node: string) =>
      cache.find('node', node).flatMap(({ name, value }) => {
        const { report } = cache.status(name);
        return report?.node === node ? [{ ...report, id: value.spec.id }] : [];
      });
    return alive.flatMap((node) =>
      [...(statuses.get(node)?.values() ?? getLastReports(node))]
        .filter(({ pid }) => pid !== null)
        .map(({ id, state }) => {
          const { name = id, project = '', startOrder = 0 } = cache.find('id', id)[0]?.value.spec ?? {};
          return { id, name, node, project, startOrder, state };
        }),
    );
  },
  /** Presses the guests' power buttons once, or powers the guests off. The caller repeats this until they are off. */
  stop: async (guests: readonly RunningGuest[], isForced: boolean, signal: AbortSignal): Promise<void> => {
    const calls: Promise<unknown>[] = [];
    for (const node of new Set(guests.map((guest) => guest.node))) {
      const all = guests.flatMap((guest) => (guest.node === node ? [guest.id] : []));
      for (let start = 0; start < all.length; start += MAX_CHANGED_VMS) {
        const input = { ids: all.slice(start, start + MAX_CHANGED_VMS), isForced };
        const options = { signal: withTimeout(signal, CALL_TIMEOUT_MS) };
        calls.push(deps.links.call({ node, call: vmCalls.stopForShutdown }, input, options));
      }
    }
    await Promise.allSettled(calls);
  },
  /** Returns the nodes whose VMs this replica has read since they connected, and the number of VMs that must start. */
  observePowerOn: async (shutdown: ShutdownRecord, signal: AbortSignal) => {
    const [nodes] = await Promise.all([deps.nodes(signal), deps.store.read(signal)]);
    const connected = new Set(deps.links.connectedNodes());
    const returned = nodes.filter(
      ({ name, isAlive }) => isAlive && connected.has(name) && deps.statuses.isSynchronized(name),
    );
    return {
      missingNodes: nodes.filter((node) => !returned.includes(node)).map(({ name }) => name),
      pendingCount: planStartOrder(deps, { shutdown, nodes }).pendingCount,
    };
  },
});
export type GuestShutdown = ReturnType<typeof createGuestShutdown>;
