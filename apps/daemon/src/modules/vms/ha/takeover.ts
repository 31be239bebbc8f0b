/** Decides whether other nodes could run the HA VMs of a node that has lost a pool. See apps/agent/src/pools/DESIGN.md. */

import { findNetworkFaults } from '@quorate/core/nodes/network-faults';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { sortInTurns } from '@quorate/core/vms/start-order';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { createHaSuspensionStore, isFailoverSuspended } from '../../resources/definitions/ha-suspension';
import type { Requester } from '../leases/node-lease';
import { getRestartRequirements, readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { withCurrentNetworks } from '../state/network-settings';
import { needsClaim } from './unclaimed-vms';

/**
 * The wait in lease periods, which is 120 s by default. After an outage of the storage itself, the nodes reconnect at
 * different times, because TCP retransmits at intervals of up to 120 s. The last node must not lose its VMs for that.
 */
const WAIT_LEASES = 4;
const HEALTH_TIMEOUT_MS = 15_000;

/** Implements `claimRequests.checkTakeover`. A VM is confirmed if it fits on another node on which its pools respond. */
export const checkTakeover = async (deps: VmsDeps, ids: readonly string[], { node, signal }: Requester) => {
  const response = { ids: [] as string[], promptIds: [] as string[], waitMs: WAIT_LEASES * deps.config.node.lease };
  if (!deps.gate.isOpen() || (await deps.restoreHold.read(signal)) !== null) return response;
  if (isFailoverSuspended(await createHaSuspensionStore(deps.etcd).readNode(node, signal), deps.generation))
    return response;
  const cluster = await readPlacementState(deps, signal, { isFailover: true });
  const lostPools = cluster.nodes.find(({ name }) => name === node)?.lostPools ?? [];
  const faults = findNetworkFaults(cluster.nodes).filter(({ networks }) => networks.includes('storage'));
  // The bypass of a link between two hosts lets the guests continue where they are.
  const awaitsBypass = faults.some(({ hosts }) => hosts.length === 2 && hosts.includes(node));
  const excludedNodes = [node, ...faults.flatMap(({ hosts }) => (hosts.length === 1 ? hosts : []))];
  const checks = new Map<string, Promise<boolean>>();
  const isResponding = (pool: PoolLocation, target: string): Promise<boolean> => {
    const key = `${pool.name} ${target}`;
    const check =
      checks.get(key) ??
      deps.links
        .call({ node: target, call: poolCalls.health }, { pool }, { signal: withTimeout(signal, HEALTH_TIMEOUT_MS) })
        .then(
          () => true,
          () => false,
        );
    checks.set(key, check);
    return check;
  };
  const records = ids.flatMap((id) => deps.store.cache.find('id', id)).map(({ value }) => value);
  for (const record of sortInTurns(records, ({ spec }) => spec)) {
    if (record.node !== node || !needsClaim(record)) continue;
    const { spec } = await withCurrentNetworks(deps, record, signal);
    const requirements = { ...getRestartRequirements(spec), excludedNodes };
    const pools = requirements.pools.map(({ name }) => cluster.pool(name));
    // Until the loss is recorded, the restart would choose the same node. NFS fences only through its locks.
    if (!pools.some(({ place }) => lostPools.includes(place.name))) continue;
    if (pools.some(({ supportsLocks }) => supportsLocks === false)) continue;
    const target = await cluster.place(requirements).catch(() => null);
    if (target === null) continue;
    if ((await Promise.all(pools.map(({ place }) => isResponding(place, target)))).includes(false)) continue;
    cluster.reserve(requirements, target);
    response.ids.push(record.spec.id);
    // A file server keeps the locks of the old process for longer than the wait.
    if (!awaitsBypass && pools.every(({ place }) => getPoolCapabilities(place).fencing === 'blocklist'))
      response.promptIds.push(record.spec.id);
  }
  return response;
};
