/** Predicts the failure of each node separately, for the safety report. */

import { setImmediate } from 'node:timers/promises';
import { findNetworkFaults, type ProbingNode } from '@quorate/core/nodes/network-faults';
import { createFailoverEstimator } from '@quorate/core/placement/failover-capacity';
import { simulateNodeFailure } from '@quorate/core/placement/node-failure';
import type { FailoverFacts, PredictedVm } from '@quorate/core/safety/assess-safety';
import { findOutage } from '@quorate/core/safety/outage';
import { listCriticalHosts, type ReplicatedPool } from '@quorate/core/storage/stop';
import { sortInTurns } from '@quorate/core/vms/start-order';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { createHaSuspensionStore, isFailoverSuspended } from '../../resources/definitions/ha-suspension';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from '../state/deps';
import { getVmState } from '../state/queries';
import { isArbitrated } from '../state/status';
import { addFailoverChecks, readFailoverWaits } from './failover-checks';
import { readPlacementState } from './placement-state';

/** The number of HA VMs times the number of nodes up to which all nodes are simulated instead of estimated. */
const MAX_EXACT_EVALUATIONS = 5_000;

/**
 * Returns all VMs with their outcomes. The nodes' reports can be 10 seconds old. Throws the errors of etcd.
 *
 * @param exactNode - A node that is simulated even in a large cluster, so that its VMs have targets and explanations.
 */
export const predictFailovers = async (
  deps: VmsDeps,
  exactNode: string | undefined,
  signal: AbortSignal,
): Promise<FailoverFacts> => {
  // Nothing is written, so the prediction need not wait for a failover that has reserved the allocation guard.
  const state = await readPlacementState(deps, signal, { isFailover: true });
  const records = state.inventory.vms.map(({ value }) => value);
  const haVms = sortInTurns(
    records.filter(({ spec, desired }) => spec.ha && desired === 'running'),
    ({ spec }) => spec,
  );
  const haVmsByNode = new Map(haVms.map(({ node }) => [node, [] as VmRecord[]]));
  for (const vm of haVms) haVmsByNode.get(vm.node)?.push(vm);

  const cluster = await addFailoverChecks(deps, state, signal);
  const findUnplaced = createFailoverEstimator(cluster);
  const isSmall = haVms.length * state.nodes.length <= MAX_EXACT_EVALUATIONS;
  const failovers = new Map<string, PredictedVm['failover']>();
  const { getNode } = await createHaSuspensionStore(deps.etcd).readCluster(signal);
  for (const [node, hosted] of haVmsByNode) {
    const fencing = getNode(node);
    if (isFailoverSuspended(fencing, deps.generation)) {
      const isDisarmed = fencing.report?.isDisarmed === true;
      for (const { spec } of hosted) failovers.set(spec.name, { kind: 'suspended', isDisarmed });
      continue;
    }
    // Yield after each node, so that a large cluster does not delay lease renewals.
    await setImmediate(undefined, { signal });
    if (isSmall || node === exactNode) {
      const vms = haVms.map((vm) => ({ ...vm.spec, node: vm.node }));
      for (const { name, restartsOn, problem } of simulateNodeFailure(cluster, { failedNodes: [node], vms }))
        failovers.set(
          name,
          restartsOn === null ? { kind: 'no-target', problem } : { kind: 'restart', node: restartsOn },
        );
      continue;
    }
    const vms = hosted.flatMap(({ spec }) => cluster.load.on(node).vms.get(spec.name) ?? []);
    const unplaced = new Set(findUnplaced(node, vms));
    for (const { name } of vms)
      failovers.set(name, unplaced.has(name) ? { kind: 'no-target', problem: null } : { kind: 'restart', node: null });
  }

  const findWait = await readFailoverWaits(deps, signal);
  const getFailover = (name: string): PredictedVm['failover'] => {
    const problem = failovers.get(name)?.kind === 'restart' ? findWait(name) : null;
    return problem === null ? failovers.get(name) : { kind: 'needs-confirmation', problem };
  };
  const sharedPools = new Set(state.pools.flatMap(({ place, isShared }) => (isShared ? [place.name] : [])));
  const aliveNodes = new Set(state.nodes.flatMap(({ name, isAlive }) => (isAlive ? [name] : [])));
  const getOutage = ({ spec, node, desired, givenUpReason, restartsMs, crashesMs }: VmRecord) => {
    const cached = deps.store.cache.get(spec.name);
    const facts = {
      isRunning: desired === 'running',
      state: cached === undefined ? ('unknown' as const) : getVmState(deps, cached),
      isNodeAlive: aliveNodes.has(node),
      isGivenUp: spec.ha && givenUpReason !== undefined,
      restartsMs,
      crashesMs,
    };
    return findOutage(facts, deps.clock.now());
  };
  const outages = new Map(records.map((record) => [record.spec.name, getOutage(record)]));
  const replicated = await deps.readReplicatedPool(signal);
  const isStalled = ({ spec }: VmRecord): boolean =>
    outages.get(spec.name) === 'stalled' && spec.disks.some(({ volume }) => volume.pool.name === replicated?.name);
  const criticalHosts = replicated ? findCriticalHosts(replicated, state.nodes, records.some(isStalled)) : undefined;
  return {
    nodes: state.nodes,
    hasSharedPool: sharedPools.size > 0,
    storageCriticalHosts: criticalHosts,
    vms: records.map(({ spec, node, desired }) => ({
      name: spec.name,
      project: spec.project,
      node,
      isRunning: desired === 'running',
      ha: spec.ha,
      needsHa: spec.needsHa,
      hasSharedDisks: getAllDisks(spec).every(({ volume }) => sharedPools.has(volume.pool.name)),
      criticalHosts: spec.disks.some(({ volume }) => volume.pool.name === replicated?.name) ? criticalHosts : [],
      isArbitrated: isArbitrated(deps, spec),
      outage: outages.get(spec.name) ?? null,
      failover: getFailover(spec.name),
    })),
  };
};

const findCriticalHosts = ({ state }: ReplicatedPool, nodes: readonly ProbingNode[], isStalled: boolean): string[] => {
  const faultyHosts = findNetworkFaults(nodes).flatMap(({ hosts, networks }) =>
    hosts.length === 1 && networks.includes('storage') ? hosts : [],
  );
  const names = nodes.map(({ name }) => name);
  return listCriticalHosts(state, names, isStalled ? { faultyHosts } : undefined);
};
