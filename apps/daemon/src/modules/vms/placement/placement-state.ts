/**
 * Connects the scheduler (`@quorate/core/placement/placement`) to the cluster. VMs, nodes and pools come from caches.
 * Free space and bridges are known only to the nodes, so they are checked last, starting with the best node.
 */

import type { NicRequest } from '@quorate/core/api/vm-spec';
import { AppError } from '@quorate/core/errors/app-error';
import { ipv4ToNumber } from '@quorate/core/networks/network';
import { getRequiredCapabilities } from '@quorate/core/placement/capabilities';
import { createClusterLoad, type PlacementVm } from '@quorate/core/placement/cluster-load';
import { assignDevices, requireUsableDevices } from '@quorate/core/placement/device-assignment';
import {
  compareEvaluations,
  evaluateNodes,
  findBestNode,
  findPinReason,
  isSuitable,
  type NodeEvaluation,
  type PlacementCluster,
  type PlacementRequest,
  requireSizeFits,
  toPlacementError,
} from '@quorate/core/placement/placement';
import { isAllowed } from '@quorate/core/projects/project-limits';
import type { Labels } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import {
  compileRules,
  mergePlacementRules,
  type PlacementRules,
  type PlacementRulesInput,
} from '@quorate/core/vms/placement-rules';
import type { VmNic, VmSpec } from '@quorate/core/vms/vm';
import { readDeviceDefinitions } from '../../resources/definitions/device';
import { createSecurityGroupsStore } from '../../resources/definitions/security-group';
import type { KnownPool } from '../../storage/pools/deps';
import type { VmsDeps } from '../state/deps';
import { toSpreadEntry } from '../state/spread';
import { probeNode } from './node-probe';

type VmRequirements = Omit<PlacementRequest, 'vm'> &
  Pick<PlacementVm, 'capabilities' | 'devices' | 'isolated'> &
  Pick<VmSpec, 'name' | 'project' | 'cpus' | 'placement'> & {
    /** The memory to allocate, or 0 if the VM will not be started. In that case, no vCPUs are allocated either. */
    readonly memoryBytes: number;
    /** The required pools. `bytes` is the amount written immediately, or null to skip the free space check. */
    readonly pools: readonly { readonly name: string; readonly bytes: number | null }[];
    readonly nics: readonly VmNic[];
    /** True if the node's mounts of the pools must be safe for a failover. */
    readonly ha?: boolean;
    /** The VM's labels. The default is the labels of the existing VM. */
    readonly labels?: Labels | undefined;
    /** Treats required rules as preferred, for an operation that does not start the VM, such as a deletion. */
    readonly ignoresRules?: boolean;
    /** True if the node may be offline, because it applies the change when it returns. */
    readonly acceptsOfflineNode?: boolean;
  };
type NicsRequest = Pick<VmSpec, 'name' | 'project'> & {
  readonly requests: readonly (NicRequest & { readonly slot?: number })[];
  readonly currentNics?: readonly VmNic[];
  /** Addresses that the VM must not get, even if they are free. */
  readonly avoided?: readonly { readonly network: string; readonly address: string }[];
  /** The VM's node. Without it, `place` checks the port forwards against each candidate node. */
  readonly node?: string;
};

/** How many nodes are queried concurrently if the best node turns out to be unsuitable. */
const NODES_PER_PROBE = 16;
/** How long the reported bridges of a node are reused. The best node is always queried again. */
const BRIDGES_MAX_AGE_MS = 3_000;

/**
 * Reads what is needed to place VMs. The result serves one plan, which must be written with
 * `inventory.allocationGuard`. To plan several VMs, call `reserve` after each `place`.
 */
export const readPlacementState = async (deps: VmsDeps, signal: AbortSignal, { isFailover = false } = {}) => {
  const { allocations, config, store } = deps;
  const groups = createSecurityGroupsStore(deps.resources);
  // The VMs are read first. If a node or pool is removed after this read, the allocation guard fails.
  const [inventory] = await Promise.all([store.inventory(signal, { isFailover }), groups.read(signal)]);
  const [nodes, pools, devices] = await Promise.all([
    deps.nodes(signal),
    deps.pools.known(signal),
    readDeviceDefinitions(deps.resources, signal),
  ]);
  const cluster: PlacementCluster = {
    nodes,
    devices,
    securityGroups: groups.definitions(),
    load: createClusterLoad(allocations.load),
    poolNodes: new Map(pools.map((entry) => [entry.place.name, new Set(entry.nodes)])),
    overcommit: { memory: config.vms.memory_overcommit_ratio, cpu: config.vms.cpu_overcommit_ratio },
  };
  const pool = (name: string): KnownPool => requirePool(pools, name);

  /** Evaluates the nodes with what the caches know. */
  const evaluate = async (requirements: VmRequirements) => {
    const { name, node, excludedNodes } = requirements;
    for (const required of requirements.pools) pool(required.name);
    const record = store.cache.get(name)?.value;
    const pinReason =
      record === undefined || node === record.node || record.lost !== undefined
        ? null
        : findPinReason(record, { pools, networks: await deps.networks.places(signal) });
    const checkNode = (_vm: PlacementVm, candidate: string) => (candidate === record?.node ? null : pinReason);
    const request = { vm: toVm(deps, requirements), node, excludedNodes };
    const all = evaluateNodes(request, { ...cluster, checkNode });
    const evaluations = requirements.acceptsOfflineNode ? all.map(withoutOfflineRejection) : all;
    return { request, evaluations: requirements.ignoresRules ? evaluations.map(withoutRuleRejections) : evaluations };
  };

  return {
    inventory,
    cluster,
    nodes,
    pools,
    /** Returns a pool by name. Throws `NOT_FOUND`. */
    pool,
    /** Throws `NODE_UNSCHEDULABLE` if even an empty node would be too small for the VM. */
    requireSizeFits: (vm: Parameters<typeof requireSizeFits>[0]): void => requireSizeFits(vm, cluster),
    findEmptiestSharedPool: (allowed: readonly string[]) =>
      findEmptiestSharedPool(
        deps,
        pools.filter(({ place }) => isAllowed(allowed, place.name)),
        signal,
      ),
    /** Assigns addresses to a VM's NICs. Throws `NOT_FOUND`, `INVALID_INPUT`, `IN_USE` or `QUOTA_EXCEEDED`. */
    planNics: ({
      name,
      project,
      requests,
      currentNics = [],
      node = '',
      avoided = [],
    }: NicsRequest): Promise<VmNic[]> => {
      const neighbors = [...cluster.load.on(node).vms.values()].filter((vm) => vm.name !== name);
      const addresses = withAvoidedAddresses(allocations.addresses, { project, avoided });
      return deps.networks.planNics({ name, project, requests, currentNics, node, neighbors, addresses }, signal);
    },
    devices,
    planDevices: createDevicePlanner({ devices, load: cluster.load }),
    /** Chooses a node and returns its name. Throws `NOT_FOUND` for an unknown pool, or a `toPlacementError`. */
    place: async (requirements: VmRequirements): Promise<string> => {
      const { request, evaluations } = await evaluate(requirements);
      const probed = new Map<string, NodeEvaluation>();
      for (const group of groupCandidates(evaluations)) {
        const probe = { requirements, pool, nodes, maxAgeMs: probed.size === 0 ? 0 : BRIDGES_MAX_AGE_MS, signal };
        const results = await Promise.all(group.map((evaluation) => probeNode(deps, evaluation, probe)));
        const chosen = results.find(isSuitable);
        if (chosen !== undefined) return chosen.node;
        for (const result of results) probed.set(result.node, result);
      }
      const rejected = evaluations.map((evaluation) => probed.get(evaluation.node) ?? evaluation);
      throw toPlacementError(request, rejected, cluster);
    },
    /** Counts a planned VM as load on a node in all later calls to this state's `place`. Nothing is written. */
    reserve: (requirements: VmRequirements, node: string): void => cluster.load.add(node, toVm(deps, requirements)),
    /** Evaluates all nodes, including the free space and bridges of each node that is otherwise suitable. */
    evaluateAll: async (requirements: VmRequirements): Promise<NodeEvaluation[]> => {
      const probe = { requirements, pool, nodes, maxAgeMs: BRIDGES_MAX_AGE_MS, signal };
      const { evaluations } = await evaluate(requirements);
      return Promise.all(evaluations.map((entry) => (isSuitable(entry) ? probeNode(deps, entry, probe) : entry)));
    },
  };
};
export type PlacementState = Awaited<ReturnType<typeof readPlacementState>>;

/** Returns what an existing VM requires of a node to run there. */
export const getRequirements = ({
  name,
  project,
  cpus,
  memoryBytes,
  disks,
  unusedDisks = [],
  nics,
  placement,
  ...settings
}: VmSpec): VmRequirements => ({
  name,
  project,
  cpus,
  memoryBytes,
  pools: [...disks, ...unusedDisks].map(({ volume }) => ({ name: volume.pool.name, bytes: null })),
  nics,
  placement,
  ha: settings.ha,
  devices: settings.devices,
  isolated: settings.isolated,
  capabilities: getRequiredCapabilities(settings),
});

/** Returns what a restart requires. `bytes: 0` enables the checks that keep the VM out of a full or lost pool. */
export const getRestartRequirements = (spec: VmSpec) => {
  const requirements = getRequirements(spec);
  return { ...requirements, pools: requirements.pools.map((pool) => ({ ...pool, bytes: 0 })) };
};

/** Returns a VM's rules after a request. */
export const planPlacementRules = (
  { store }: Pick<VmsDeps, 'store'>,
  { project, placement: current }: Pick<VmSpec, 'project' | 'placement'>,
  {
    placement,
    spread,
  }: { readonly placement?: PlacementRulesInput | undefined; readonly spread?: string[] | undefined },
): PlacementRules | undefined =>
  mergePlacementRules(current, {
    ...placement,
    spread: spread?.map((name) => toSpreadEntry(name, project, store.cache)),
  });

const createDevicePlanner =
  ({ devices: definitions, load }: Required<Pick<PlacementCluster, 'devices' | 'load'>>) =>
  /** Assigns the hardware of a node. Throws like `requireUsableDevices`, or `NODE_UNSCHEDULABLE`. */
  (vm: Pick<PlacementVm, 'name' | 'project' | 'devices'>, node: string): VmSpec['devices'] => {
    if (!vm.devices?.length) return undefined;
    requireUsableDevices(vm, definitions);
    const result = assignDevices(vm, { name: node, definitions, vms: load.on(node).vms.values() });
    if ('devices' in result) return result.devices;
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `VM ${vm.name} cannot get its devices: ${result.problem}`,
      hint: advice`Run ${step('list-devices')}. Remove the device from another VM, or migrate this VM to a host with a free one first.`,
    });
  };

const withAvoidedAddresses = (
  addresses: VmsDeps['allocations']['addresses'],
  { project, avoided }: Required<Pick<NicsRequest, 'project' | 'avoided'>>,
): Parameters<VmsDeps['networks']['planNics']>[0]['addresses'] => ({
  hasMac: addresses.hasMac,
  getHolders: (network) => {
    const holders = addresses.getHolders(network);
    const numbers = avoided.filter((entry) => entry.network === network).map(({ address }) => ipv4ToNumber(address));
    return {
      get: (address) => (numbers.includes(address) ? [{ name: 'the original VM', project }] : holders?.get(address)),
    };
  },
});

const toVm = ({ store }: VmsDeps, requirements: VmRequirements): PlacementVm => {
  const { name, project, cpus, memoryBytes, pools, nics, placement } = requirements;
  const existing = store.cache.get(name)?.metadata;
  return {
    id: existing?.id,
    name,
    project,
    memoryBytes,
    cpus: memoryBytes === 0 ? 0 : cpus,
    labels: requirements.labels ?? existing?.labels ?? {},
    rules: compileRules(placement),
    pools: pools.map((pool) => pool.name),
    capabilities: requirements.capabilities,
    devices: requirements.devices,
    isolated: requirements.isolated,
    nics,
  };
};

const withoutRuleRejections = (evaluation: NodeEvaluation): NodeEvaluation => ({
  ...evaluation,
  rejections: evaluation.rejections.filter(({ isRule }) => !isRule),
  unmetPreferences: [
    ...evaluation.rejections.filter(({ isRule }) => isRule).map(({ message }) => message),
    ...evaluation.unmetPreferences,
  ],
});

const withoutOfflineRejection = (evaluation: NodeEvaluation): NodeEvaluation => ({
  ...evaluation,
  rejections: evaluation.rejections.filter(({ code }) => code !== 'NODE_UNREACHABLE'),
});

const requirePool = (pools: readonly KnownPool[], name: string): KnownPool => {
  const found = pools.find(({ place }) => place.name === name);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `storage pool ${name} does not exist`,
    hint: advice`Run ${step('list-pools')} to list the storage pools.`,
  });
};

/**
 * Returns the shared pool with the most free space, preferring those in which VMs fail over automatically. One node is
 * asked per pool, because all see the same space.
 */
const findEmptiestSharedPool = async (deps: VmsDeps, pools: readonly KnownPool[], signal: AbortSignal) => {
  const all = pools.filter(({ isShared }) => isShared);
  const view = await deps.writers.read(signal);
  const automatic = all.filter(({ place }) => !view.needsConfirmation(place.name));
  const shared = automatic.length > 0 ? automatic : all;
  if (shared.length <= 1) return shared[0];
  const connected = new Set(deps.links.connectedNodes());
  const measure = async (pool: KnownPool) => {
    // A pool that is unsafe for HA is chosen last, so that the request fails with that reason if there is no other.
    if ((await deps.pools.findHaProblem(pool)) !== null) return { pool, freeBytes: -1 };
    for (const node of pool.nodes.filter((name) => connected.has(name))) {
      const freeBytes = await deps.pools.getFreeBytes(pool.place, node, signal);
      if (freeBytes !== null) return { pool, freeBytes };
    }
    return { pool, freeBytes: 0 };
  };
  return (await Promise.all(shared.map(measure))).sort((a, b) => b.freeBytes - a.freeBytes)[0]?.pool;
};

/** Yields the suitable nodes in the order of their rank: first the best node alone, then the others in groups. */
function* groupCandidates(evaluations: readonly NodeEvaluation[]): Generator<readonly NodeEvaluation[]> {
  const best = findBestNode(evaluations);
  if (best === null) return;
  yield [best];
  const others = evaluations.filter((entry) => entry !== best && isSuitable(entry)).sort(compareEvaluations);
  for (let start = 0; start < others.length; start += NODES_PER_PROBE)
    yield others.slice(start, start + NODES_PER_PROBE);
}
