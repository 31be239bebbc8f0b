/** The API methods that ask the scheduler without changing anything: explain, plan a rebalance, simulate a failure. */

import type {
  ExplainVmOutput,
  NodeVerdict,
  PlanRebalanceInput,
  SimulateNodeFailureInput,
} from '@quorate/core/api/placement';
import { AppError } from '@quorate/core/errors/app-error';
import type { PlacementVm } from '@quorate/core/placement/cluster-load';
import { simulateNodeFailure } from '@quorate/core/placement/node-failure';
import {
  compareEvaluations,
  findPinReason,
  isSuitable,
  listDrawbacks,
  type NodeEvaluation,
  type PlacementCluster,
} from '@quorate/core/placement/placement';
import type { NodeFailure, RebalancePlan, VmFailureOutcome } from '@quorate/core/placement/placement-reports';
import { planRebalance, type Relief } from '@quorate/core/placement/rebalance';
import { advice, step } from '@quorate/core/steps/advice';
import { predictPartition } from '@quorate/core/storage/stop';
import { sortInTurns } from '@quorate/core/vms/start-order';
import type { VmsDeps } from '../state/deps';
import { withCurrentNetworks } from '../state/network-settings';
import { isArbitrated } from '../state/status';
import { findVm } from '../state/tasks';
import { addFailoverChecks, readFailoverWaits } from './failover-checks';
import { measureLoad } from './measure-load';
import { getRequirements, type PlacementState, readPlacementState } from './placement-state';

const NO_QUORUM_PROBLEM = 'without quorum, HA VMs cannot be restarted';

/** Creates the read-only API methods of the scheduler. */
export const createPlacementQueries = (deps: VmsDeps) => ({
  /** Evaluates every node for a VM as if the VM were started now. Throws `NOT_FOUND`. */
  explain: async (name: string, signal: AbortSignal): Promise<ExplainVmOutput> => {
    const { spec, node } = await withCurrentNetworks(deps, (await findVm(deps, name, signal)).value, signal);
    const state = await readPlacementState(deps, signal);
    const requirements = getRequirements(spec);
    const pools = requirements.pools.map((pool) => ({ ...pool, bytes: 0 }));
    const evaluations = await state.evaluateAll({ ...requirements, pools });
    const verdicts = [
      ...evaluations.filter(isSuitable).sort(compareEvaluations).map(toSuitableVerdict),
      ...evaluations.filter((evaluation) => !isSuitable(evaluation)).map(toRejectedVerdict),
    ];
    const chosen = verdicts
      .filter((entry) => entry.node === node)
      .map((entry): NodeVerdict => ({ ...entry, verdict: 'chosen' }));
    return { name, node, nodes: [...chosen, ...verdicts.filter((entry) => entry.node !== node)] };
  },

  /** Predicts which VMs would stop and where the HA VMs would restart. Throws `NOT_FOUND` for an unknown node. */
  simulateFailure: async (input: SimulateNodeFailureInput, signal: AbortSignal): Promise<NodeFailure> => {
    const state = await readPlacementState(deps, signal);
    const unknownNode = input.nodes.find((name) => !state.nodes.some((node) => node.name === name));
    if (unknownNode !== undefined)
      throw new AppError('NOT_FOUND', {
        message: `host ${unknownNode} does not exist`,
        hint: advice`Run ${step('list-nodes')} to list the hosts.`,
      });
    const nodes = state.nodes
      .filter(({ name, isReplica }) => input.nodes.includes(name) || (isReplica && input.replicas.includes(name)))
      .map(({ name, isReplica }) => ({ name, isReplica }));
    const failedNodes = nodes.map(({ name }) => name);
    const failure = { state, failedHosts: failedNodes, links: input.links ?? [] };
    const { hanging, displaced, cutOffNodes } = await predictStorageLoss(deps, failure, signal);
    const running = state.inventory.vms.flatMap(({ value: { spec, node, desired } }) =>
      desired === 'running' && !hanging.has(spec.name)
        ? [
            {
              name: spec.name,
              node,
              ha: spec.ha,
              project: spec.project,
              startOrder: spec.startOrder,
              needsQuorum: spec.ha && !isArbitrated(deps, spec),
            },
          ]
        : [],
    );
    const others = input.isQuorumLost
      ? running
          .filter(({ needsQuorum, node }) => needsQuorum || failedNodes.includes(node))
          .map(({ name, node, ha }) => ({ name, node, ha, restartsOn: null, problem: ha ? NO_QUORUM_PROBLEM : null }))
      : simulateNodeFailure(await addFailoverChecks(deps, state, signal), {
          failedNodes: [...failedNodes, ...cutOffNodes],
          vms: running.filter(({ name, node }) => displaced.has(name) || !cutOffNodes.includes(node)),
        });
    const findWait = await readFailoverWaits(deps, signal);
    const withWait = (vm: VmFailureOutcome): VmFailureOutcome => {
      const problem = vm.restartsOn === null ? null : findWait(vm.name);
      return problem === null ? vm : { ...vm, restartsOn: null, problem };
    };
    const vms = [...hanging.values(), ...others.map(withWait)];
    return { nodes, vms, canRestartAllHaVms: vms.every(({ ha, problem }) => !ha || problem === null) };
  },
});

/**
 * Returns the running VMs that would lose their replicated storage. `hanging` has those that stay down, by name.
 * `displaced` has the HA VMs on nodes that are cut off from the storage, which can fail over.
 */
const predictStorageLoss = async (
  deps: VmsDeps,
  { state, ...failure }: { readonly state: PlacementState } & Parameters<typeof predictPartition>[1],
  signal: AbortSignal,
) => {
  const pool = await deps.readReplicatedPool(signal);
  const { isCutOff, findProblem } = predictPartition(pool?.state ?? null, failure);
  const hanging = new Map<string, VmFailureOutcome>();
  const displaced = new Set<string>();
  const cutOffNodes = state.nodes.flatMap(({ name }) =>
    isCutOff(name) && !failure.failedHosts.includes(name) ? name : [],
  );
  for (const { spec, desired, node } of state.inventory.vms.map(({ value }) => value)) {
    const { name, ha } = spec;
    if (desired !== 'running' || !spec.disks.some(({ volume }) => volume.pool.name === pool?.name)) continue;
    const isNodeCutOff = cutOffNodes.includes(node);
    const problem = findProblem(node) ?? (isNodeCutOff && !ha ? `${node} would not reach replicated storage` : null);
    if (problem !== null) hanging.set(name, { name, node, ha, restartsOn: null, problem });
    else if (isNodeCutOff) displaced.add(name);
  }
  return { hanging, displaced, cutOffNodes };
};

/**
 * Returns a function that plans a rebalance of the cluster in `state`. Its argument returns a further reason not to
 * migrate a VM, or null.
 */
export const createRebalancePlanner = async (
  deps: VmsDeps,
  { state, input }: { readonly state: PlacementState; readonly input: PlanRebalanceInput },
  signal: AbortSignal,
) => {
  const { cluster, getPinReason } = await addNetworkChecks(deps, state, signal);
  const measured = await measureLoad(deps, signal);
  const haSpecs = state.inventory.vms.flatMap(({ value: { spec, desired } }) =>
    spec.ha && desired === 'running' ? [spec] : [],
  );
  const haVms = sortInTurns(haSpecs, (spec) => spec).map(({ name }) => name);
  const sharedPools = new Set(state.pools.flatMap(({ place, isShared }) => (isShared ? [place.name] : [])));
  const findBlocker = (vm: PlacementVm): string | null => {
    if (deps.store.cache.get(vm.name)?.value.task?.isDone === false)
      return 'the latest task of the VM is still running or has failed';
    if (vm.nics.some(({ forwards }) => forwards.length > 0))
      return 'a migration would change the address of its forwarded ports';
    if (!input.includeLocalDisks && !vm.pools.every((pool) => sharedPools.has(pool)))
      return 'its disks are not in a shared pool';
    return getPinReason(vm.name);
  };
  return (findOtherBlocker: (name: string) => string | null, reliefs: readonly Relief[]): RebalancePlan =>
    planRebalance(cluster, {
      maxMigrations: input.maxMigrations,
      measured,
      haVms,
      reliefs,
      findBlocker: (vm) => findBlocker(vm) ?? findOtherBlocker(vm.name),
    });
};

const toSuitableVerdict = (evaluation: NodeEvaluation, index: number): NodeVerdict => ({
  node: evaluation.node,
  verdict: 'suitable',
  rank: index + 1,
  reasons: [
    ...listDrawbacks(evaluation),
    `${Math.round(evaluation.memoryShare * 100)}% of the memory is allocated, including this VM`,
  ],
});

const toRejectedVerdict = ({ node, rejections }: NodeEvaluation): NodeVerdict => ({
  node,
  verdict: 'rejected',
  rank: null,
  reasons: rejections.map(({ message }) => message),
});

/** Adds the checks that `place` performs for one VM, bridges and pinning, to a cluster for planning many VMs. */
const addNetworkChecks = async (deps: VmsDeps, state: PlacementState, signal: AbortSignal) => {
  const [networks, getNetworks] = await Promise.all([
    deps.networks.places(signal),
    deps.networks.getNetworksByNode(signal),
  ]);
  const networksByNode = new Map(state.nodes.map(({ name }) => [name, getNetworks(name)]));
  const pinReasons = new Map<string, string | null>();
  const getPinReason = (name: string): string | null => {
    const record = deps.store.cache.get(name)?.value;
    if (record !== undefined && !pinReasons.has(name))
      pinReasons.set(name, findPinReason(record, { pools: state.pools, networks }));
    return pinReasons.get(name) ?? null;
  };
  const checkNode = (vm: PlacementVm, node: string): string | null => {
    if (deps.store.cache.get(vm.name)?.value.node === node) return null;
    const missing = vm.nics.find(({ network }) => !networksByNode.get(node)?.includes(network.name));
    return getPinReason(vm.name) ?? (missing ? `${node} does not have network ${missing.network.name}` : null);
  };
  const cluster: PlacementCluster = { ...state.cluster, checkNode };
  return { cluster, getPinReason };
};
