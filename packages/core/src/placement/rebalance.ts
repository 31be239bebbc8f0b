/**
 * Plans migrations that fix violations of placement rules and even out the allocated memory of the nodes. The planner
 * is greedy: it repeatedly takes the fullest node and migrates the VM that narrows the gap to the VM's best node most.
 */

import { getUsableMemoryBytes, isInService } from '../nodes/node';
import { createClusterLoad, type PlacementVm } from './cluster-load';
import {
  compareDrawbacks,
  evaluateNode,
  evaluateNodes,
  findBestNode,
  type NodeEvaluation,
  type PlacementCluster,
  type PlacementNode,
} from './placement';
import type { RebalancePlan } from './placement-reports';

type RebalanceOptions = {
  readonly maxMigrations: number;
  /** Returns why a VM must not be migrated, as a sentence, or null if it may be. */
  readonly findBlocker: (vm: PlacementVm) => string | null;
};

/** Nodes whose shares of allocated memory differ by no more than this count as balanced. */
const TOLERATED_DIFFERENCE = 0.1;
/** Limits the time for one plan. A search for a target evaluates every node once. */
const MAX_NODE_EVALUATIONS = 500_000;

/** Plans a rebalance. Each VM is migrated at most once, and no migration violates an additional rule. */
export const planRebalance = (cluster: PlacementCluster, options: RebalanceOptions): RebalancePlan => {
  const draft = createDraft(cluster, options);
  const unresolved = fixViolations(draft, options);
  balanceMemory(draft, options);
  const changed = new Set(draft.migrations.flatMap(({ from, to }) => [from, to]));
  const nodes = cluster.nodes
    .filter(({ name }) => changed.has(name))
    .map((node) => ({
      node: node.name,
      beforePercent: toPercent(getMemoryShare(cluster, node)),
      afterPercent: toPercent(getMemoryShare(draft.cluster, node)),
    }));
  return { migrations: draft.migrations, nodes, unresolved, isTruncated: draft.isAtLimit() };
};

const getMemoryShare = ({ load }: PlacementCluster, node: PlacementNode): number =>
  load.on(node.name).memoryBytes / Math.max(1, getUsableMemoryBytes(node));

const toPercent = (share: number): number => Math.round(share * 100);

/** Creates the cluster as it would be after the migrations that have been planned so far. */
const createDraft = (current: PlacementCluster, { maxMigrations }: RebalanceOptions) => {
  const cluster = { ...current, load: createClusterLoad(current.load) };
  const migrations: RebalancePlan['migrations'] = [];
  let evaluations = 0;
  return {
    cluster,
    migrations,
    isAtLimit: (): boolean => migrations.length >= maxMigrations || evaluations >= MAX_NODE_EVALUATIONS,
    /** Lists the VMs that are on a node now and that the plan does not migrate yet. */
    listVms: (node: string): PlacementVm[] =>
      [...cluster.load.on(node).vms.values()].filter(({ name }) => current.load.on(node).vms.has(name)),
    findTarget: (vm: PlacementVm, from: string): NodeEvaluation | null => {
      evaluations += cluster.nodes.length;
      // A node that a VM leaves is never a target, so no migration has to wait for another one to make space.
      const excludedNodes = [from, ...migrations.map((migration) => migration.from)];
      return findBestNode(evaluateNodes({ vm, excludedNodes }, cluster));
    },
    migrate: (vm: PlacementVm, route: { readonly from: string; readonly to: string; readonly reason: string }) => {
      cluster.load.remove(route.from, vm.name);
      cluster.load.add(route.to, vm);
      migrations.push({ name: vm.name, memoryBytes: vm.memoryBytes, ...route });
    },
  };
};
type Draft = ReturnType<typeof createDraft>;

/** Migrates VMs that violate a rule to better nodes. Returns the VMs that still violate a required rule. */
const fixViolations = (draft: Draft, { findBlocker }: RebalanceOptions): RebalancePlan['unresolved'] => {
  const { cluster } = draft;
  const findViolations = (vm: PlacementVm, node: PlacementNode) => {
    const evaluation = evaluateNode(vm, node, cluster);
    return { required: evaluation.rejections.find(({ isRule }) => isRule)?.message, evaluation };
  };
  const remaining: { readonly vm: PlacementVm; readonly node: PlacementNode; readonly obstacle: string }[] = [];
  for (const node of cluster.nodes.filter(isInService))
    for (const vm of draft.listVms(node.name)) {
      const { required, evaluation } = findViolations(vm, node);
      const reason = required ?? evaluation.unmetPreferences[0];
      if (reason === undefined) continue;
      const blocker = draft.isAtLimit() ? 'the plan has reached its limit' : findBlocker(vm);
      const target = blocker === null ? draft.findTarget(vm, node.name) : null;
      if (target !== null && (required !== undefined || compareDrawbacks(target, evaluation) < 0))
        draft.migrate(vm, { from: node.name, to: target.node, reason });
      else remaining.push({ vm, node, obstacle: blocker ?? 'no other host can take the VM' });
    }
  // A later migration can resolve an anti-affinity violation by taking away the other VM.
  return remaining.flatMap(({ vm, node, obstacle }) => {
    const { required } = findViolations(vm, node);
    return required === undefined ? [] : [{ name: vm.name, node: node.name, reason: `${required}, but ${obstacle}` }];
  });
};

const balanceMemory = (draft: Draft, options: RebalanceOptions): void => {
  const shareOf = (node: PlacementNode): number => getMemoryShare(draft.cluster, node);
  const targets = draft.cluster.nodes.filter(({ state }) => state === 'ready');
  const sources = new Set(draft.cluster.nodes.filter(isInService));
  while (sources.size > 0 && !draft.isAtLimit()) {
    const source = [...sources].reduce((fullest, node) => (shareOf(node) > shareOf(fullest) ? node : fullest));
    if (targets.every((node) => shareOf(source) - shareOf(node) <= TOLERATED_DIFFERENCE)) return;
    const best = findBestMigration(draft, source, options);
    if (best === null) sources.delete(source);
    else {
      const reason = `${source.name} has ${toPercent(shareOf(source))}% of its memory allocated`;
      draft.migrate(best.vm, { from: source.name, to: best.to, reason });
    }
  }
};

/** Returns the migration from a node after which the fuller of the two nodes is emptiest, or null if none helps. */
const findBestMigration = (draft: Draft, source: PlacementNode, { findBlocker }: RebalanceOptions) => {
  const { cluster } = draft;
  const sourceShare = getMemoryShare(cluster, source);
  let best: { readonly vm: PlacementVm; readonly to: string; readonly peakShare: number } | null = null;
  for (const vm of draft.listVms(source.name)) {
    if (vm.memoryBytes === 0 || findBlocker(vm) !== null) continue;
    const target = draft.findTarget(vm, source.name);
    const targetNode = cluster.nodes.find(({ name }) => name === target?.node);
    if (target === null || targetNode === undefined) continue;
    if (sourceShare - getMemoryShare(cluster, targetNode) <= TOLERATED_DIFFERENCE) continue;
    const current = evaluateNode(vm, source, cluster);
    if (compareDrawbacks(target, current) > 0 || target.unmetPreferences.length > current.unmetPreferences.length)
      continue;
    const peakShare = Math.max(target.rankedShare, sourceShare - vm.memoryBytes / source.memoryBytes);
    if (peakShare < (best?.peakShare ?? sourceShare)) best = { vm, to: target.node, peakShare };
  }
  return best;
};
