/**
 * The VM scheduler: pure functions that filter the nodes that can run a VM and rank them. The work is proportional to
 * the number of nodes. The VMs of a node are visited only for anti-affinity rules and port forwards.
 */

import { AppError } from '../errors/app-error';
import type { ErrorCode } from '../errors/codes';
import { findForwardConflict } from '../networks/network';
import { type GroupDefinition, requiresFirewall } from '../networks/security-groups';
import { getUsableMemoryBytes, listNodeObstacles, type NodeFacts, type NodeState } from '../nodes/node';
import { isTrustedNode, type NodeTrust } from '../nodes/node-trust';
import type { Labels } from '../resources/metadata';
import { advice, step, type Wording } from '../steps/advice';
import { compareNatural } from '../text/natural-order';
import { MIB } from '../units';
import { hasAntiAffinity } from '../vms/placement-rules';
import { getOwnedVolumes, type NetworkConfig, type PoolLocation, type VmSpec } from '../vms/vm';
import { getInsertedIsos } from '../vms/vm-disks';
import { type CapableNode, canEnforceIsolation, findMissingCapabilities, hasCapability } from './capabilities';
import type { ClusterLoad, NodeLoad, PlacementVm } from './cluster-load';
import { assignDevices, type DeviceDefinitions } from './device-assignment';
import { findDeviceReason } from './devices';

/** A node as the scheduler sees it. */
export type PlacementNode = CapableNode & {
  readonly name: string;
  readonly state: NodeState;
  readonly memoryBytes: number;
  readonly storageMemoryBytes?: NodeFacts['storageMemoryBytes'];
  readonly cpus: number;
  readonly qemuVersion: string | null;
  readonly accel?: NodeFacts['accel'];
  readonly kvmFailure?: NodeFacts['kvmFailure'];
  readonly lostPools?: NodeFacts['lostPools'];
  readonly labels: Labels;
} & NodeTrust;
export type PlacementCluster = {
  readonly nodes: readonly PlacementNode[];
  readonly load: ClusterLoad;
  /** The names of the nodes that have each storage pool, by pool name. */
  readonly poolNodes: ReadonlyMap<string, ReadonlySet<string>>;
  /** How many times a node's memory and CPUs can be allocated. A `cpu` ratio of 0 means no limit. */
  readonly overcommit: { readonly memory: number; readonly cpu: number };
  /** A VM that one of these groups selects requires a node that can enforce them. Default: none. */
  readonly securityGroups?: readonly GroupDefinition[];
  /** The named PCI and USB devices. Default: none. */
  readonly devices?: DeviceDefinitions;
  /** An additional check. Returns why the node cannot run the VM, as a sentence, or null. */
  readonly checkNode?: (vm: PlacementVm, node: string) => string | null;
};
export type PlacementRequest = {
  /** The VM to place. An existing VM of this name is not counted as load. */
  readonly vm: PlacementVm;
  /** If set, only this node is considered. */
  readonly node?: string | undefined;
  readonly excludedNodes?: readonly string[] | undefined;
};

/** Why a node cannot run a VM. `message` is a sentence. `isRule` means that a required placement rule is violated. */
export type Rejection = { readonly code: ErrorCode; readonly message: string; readonly isRule?: true };
/** How well a node suits a VM. The node can run the VM if `rejections` is empty. */
export type NodeEvaluation = {
  readonly node: string;
  readonly rejections: readonly Rejection[];
  /** One sentence for each violation of a preferred rule. */
  readonly unmetPreferences: readonly string[];
  /** Why the VM would not get KVM on the node, or null if it would or does not use KVM. */
  readonly kvmProblem: keyof typeof KVM_PROBLEMS | null;
  /** The share of the node's memory that is allocated, including the VM. The memory of Ceph does not count. */
  readonly memoryShare: number;
  /** Like `memoryShare`, but with the bound of `getRankedBytes`. */
  readonly rankedShare: number;
  /** The number of other VMs on the node. */
  readonly vmCount: number;
};
type Violation = { readonly isRequired: boolean; readonly message: string };

/** An untrusted node ranks as at most this many times as large as the next largest node. */
const MAX_SIZE_RATIO = 4;

/** A node on which KVM has failed ranks last, because the VM would probably not start there. */
const KVM_PROBLEMS = {
  emulated: { rank: 1, description: 'emulates VMs without KVM' },
  failed: { rank: 2, description: 'has failed its KVM test' },
};
/** The memory reserved for the host, Quorate and etcd. A small host reserves a quarter of its memory instead. */
const HOST_RESERVED_BYTES = 512 * MIB;
/**
 * The minimum free space in a pool. Disks grow as they are written, so with less space QEMU would pause the guest
 * almost immediately.
 */
const MIN_FREE_BYTES = 32 * MIB;
const MAX_NODES_IN_ERROR = 8;
const NO_NODES_HINT = advice`Run "sudo quorated node enable" on a control plane host, or add a host with ${step('add-host', null, '--vms-only')}. A host that has just started needs a few seconds to register.`;

const findFirewallProblem = (vm: PlacementVm, node: PlacementNode, { securityGroups = [] }: PlacementCluster) =>
  !hasCapability(node, 'firewall') && requiresFirewall(securityGroups, vm)
    ? findMissingCapabilities(node, ['firewall'])
    : null;

/** A VM that already runs on such a node can stay there, and its status says that the isolation is not enforced. */
const findIsolationProblem = (vm: PlacementVm, node: PlacementNode, existing: PlacementVm | undefined) =>
  vm.memoryBytes > 0 && !existing?.memoryBytes && !canEnforceIsolation(node, vm)
    ? findMissingCapabilities(node, ['isolation'])
    : null;

const findDeviceProblem = (vm: PlacementVm, name: string, { devices, load }: PlacementCluster): string | null => {
  if (!vm.devices?.length) return null;
  const result = assignDevices(vm, { name, definitions: devices ?? new Map(), vms: load.on(name).vms.values() });
  return 'problem' in result ? result.problem : null;
};

const findKvmProblem = (vm: PlacementVm, { accel, kvmFailure }: PlacementNode): NodeEvaluation['kvmProblem'] => {
  if (vm.capabilities?.some((capability) => capability.startsWith('emulate-'))) return null;
  if (accel === 'tcg') return 'emulated';
  return kvmFailure ? 'failed' : null;
};

/** A lost pool keeps VMs from coming to a node. The node itself reports the error for a VM that it already has. */
const checkPools = (vm: PlacementVm, { name, lostPools }: PlacementNode, cluster: PlacementCluster): Rejection[] =>
  [...new Set(vm.pools)].flatMap((pool): Rejection[] => {
    if (!cluster.poolNodes.get(pool)?.has(name))
      return [{ code: 'NODE_UNSCHEDULABLE', message: `${name} does not have storage pool ${pool}` }];
    if (!lostPools?.includes(pool) || cluster.load.on(name).vms.has(vm.name)) return [];
    return [{ code: 'POOL_UNUSABLE', message: `storage pool ${pool} is not responding on host ${name}` }];
  });

/** Evaluates one node for a VM, and reports every reason against the node. */
export const evaluateNode = (vm: PlacementVm, node: PlacementNode, cluster: PlacementCluster): NodeEvaluation => {
  const { name } = node;
  const load = cluster.load.on(name);
  const existing = load.vms.get(vm.name);
  const rejections: Rejection[] = [];
  const unmetPreferences: string[] = [];
  const reject = (message: string | null, code: ErrorCode = 'NODE_UNSCHEDULABLE'): void => {
    if (message !== null) rejections.push({ code, message });
  };

  for (const { reason, code } of listNodeObstacles(node, { isNew: existing === undefined }))
    reject(`${name} ${reason}`, code);
  if (node.qemuVersion !== null) reject(findMissingCapabilities(node, vm.capabilities ?? []));
  // A stopped VM can stay on a node that cannot filter its traffic.
  if (vm.memoryBytes > 0 || existing === undefined) reject(findFirewallProblem(vm, node, cluster));
  reject(findIsolationProblem(vm, node, existing));
  rejections.push(...checkPools(vm, node, cluster));
  reject(cluster.checkNode?.(vm, name) ?? null);
  if (vm.memoryBytes > 0 || existing === undefined) reject(findDeviceProblem(vm, name, cluster));
  if (vm.nics.some(({ forwards }) => forwards.length > 0)) {
    const neighbors = [...load.vms.values()].filter((other) => other !== existing);
    reject(findForwardConflict({ project: vm.project, node: name, nics: vm.nics }, neighbors));
  }
  for (const { isRequired, message } of findRuleViolations(vm, node, load))
    if (isRequired) rejections.push({ code: 'NODE_UNSCHEDULABLE', message, isRule: true });
    else unmetPreferences.push(message);

  const allocatedBytes = load.memoryBytes - (existing?.memoryBytes ?? 0);
  const freeBytes = Math.max(0, getAllocatableBytes(node, cluster) - allocatedBytes);
  if (vm.memoryBytes > freeBytes)
    reject(`${name} has ${formatMib(freeBytes)} of unallocated memory, but ${formatMib(vm.memoryBytes)} is required`);
  const allocatedCpus = load.cpus - (existing?.cpus ?? 0);
  const freeCpus = Math.max(0, getAllocatableCpus(node, cluster) - allocatedCpus);
  if (vm.cpus > freeCpus) reject(`${name} has ${freeCpus} unallocated vCPUs, but the VM requires ${vm.cpus}`);

  const memoryShare = (allocatedBytes + vm.memoryBytes) / Math.max(1, getUsableMemoryBytes(node));
  const rankedShare = (allocatedBytes + vm.memoryBytes) / Math.max(1, getRankedBytes(node, cluster));
  const kvmProblem = findKvmProblem(vm, node);
  const vmCount = load.vms.size - (existing === undefined ? 0 : 1);
  return { node: name, rejections, unmetPreferences, kvmProblem, memoryShare, rankedShare, vmCount };
};

/** Returns the memory with which a node is ranked. An untrusted node must not attract all VMs by reporting more. */
export const getRankedBytes = (node: PlacementNode, { nodes }: PlacementCluster): number => {
  const bytes = getUsableMemoryBytes(node);
  const getLimit = (other: PlacementNode) => (other.name === node.name ? 0 : MAX_SIZE_RATIO * other.memoryBytes);
  if (isTrustedNode(node) || nodes.some((other) => getLimit(other) >= bytes)) return bytes;
  return Math.max(...nodes.map(getLimit));
};

/** Returns the memory that all running VMs of a node may have together, in bytes. */
export const getAllocatableBytes = (node: PlacementNode, { overcommit }: PlacementCluster): number =>
  Math.max(0, getUsableMemoryBytes(node) - Math.min(HOST_RESERVED_BYTES, node.memoryBytes / 4)) * overcommit.memory;

const getAllocatableCpus = ({ cpus }: PlacementNode, { overcommit }: PlacementCluster): number =>
  overcommit.cpu > 0 ? Math.floor(cpus * overcommit.cpu) : Number.POSITIVE_INFINITY;

/**
 * Checks that some node could run a VM of this size if the node were ready and had no other VMs. A stopped VM allocates
 * nothing, so placement alone would accept any size. The check passes if no node has reported its size.
 *
 * @throws AppError `NODE_UNSCHEDULABLE`.
 */
export const requireSizeFits = (vm: Pick<VmSpec, 'name' | 'cpus' | 'memoryBytes'>, cluster: PlacementCluster): void => {
  const nodes = cluster.nodes.filter(({ memoryBytes }) => memoryBytes > 0);
  const withEnoughMemory = nodes.filter((node) => getAllocatableBytes(node, cluster) >= vm.memoryBytes);
  if (nodes.length === 0 || withEnoughMemory.some((node) => getAllocatableCpus(node, cluster) >= vm.cpus)) return;
  if (withEnoughMemory.length === 0) {
    const maxBytes = Math.max(...nodes.map((node) => getAllocatableBytes(node, cluster)));
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `VM ${vm.name} requires ${formatMib(vm.memoryBytes)} of memory, but the largest host provides ${formatMib(maxBytes)}`,
      hint: 'Specify less memory, add a larger host, or increase vms.memory_overcommit_ratio.',
    });
  }
  const maxCpus = Math.max(...withEnoughMemory.map((node) => getAllocatableCpus(node, cluster)));
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `VM ${vm.name} requires ${vm.cpus} vCPUs, but no host with enough memory provides more than ${maxCpus}`,
    hint: 'Specify fewer vCPUs, add a larger host, or increase vms.cpu_overcommit_ratio.',
  });
};

/** Returns the required and preferred rules that a VM would violate on a node, each with a sentence for users. */
export const findRuleViolations = (
  vm: PlacementVm,
  node: Pick<PlacementNode, 'name' | 'labels'>,
  load: NodeLoad,
): Violation[] => {
  const violations: Violation[] = [];
  for (const { text, isRequired, matches } of vm.rules.nodeSelectors)
    if (!matches(node.labels))
      violations.push({ isRequired, message: `${node.name} does not match the host selector "${text}"` });
  // Anti-affinity holds in both directions, so the rules of the node's VMs also apply to this VM.
  for (const other of (hasAntiAffinity(vm.rules) ? load.vms : load.vmsWithAntiAffinity).values()) {
    if (other.name === vm.name || other.project !== vm.project) continue;
    const own = findAntiAffinity(vm, other);
    const theirs = findAntiAffinity(other, vm);
    const conflict = theirs?.isRequired && !own?.isRequired ? theirs : (own ?? theirs);
    if (conflict !== null)
      violations.push({ ...conflict, message: `${node.name} has VM ${other.name}, and ${conflict.message}` });
  }
  return violations;
};

/** Returns the strictest rule of `owner` that keeps it apart from `other`, or null. */
const findAntiAffinity = (owner: PlacementVm, other: PlacementVm): Violation | null => {
  // The required selectors come first.
  const rule = owner.rules.antiAffinity.find(({ matches }) => matches(other.labels));
  if (rule !== undefined)
    return { isRequired: rule.isRequired, message: `${owner.name} has the anti-affinity rule "${rule.text}"` };
  return owner.rules.spread.some((entry) => entry === other.id || entry === other.name)
    ? { isRequired: false, message: `${owner.name} should not share a host with ${other.name}` }
    : null;
};

/** Evaluates the nodes that a request allows, in the order of `cluster.nodes`. */
export const evaluateNodes = (
  { vm, node, excludedNodes }: PlacementRequest,
  cluster: PlacementCluster,
): NodeEvaluation[] => {
  const excluded = new Set(excludedNodes);
  return cluster.nodes
    .filter(({ name }) => (node === undefined ? !excluded.has(name) : name === node))
    .map((candidate) => evaluateNode(vm, candidate, cluster));
};

/** Returns true if the node can run the VM. */
export const isSuitable = ({ rejections }: NodeEvaluation): boolean => rejections.length === 0;

/** Returns one sentence for each reason to prefer another node, with the most important reason first. */
export const listDrawbacks = ({ node, kvmProblem, unmetPreferences }: NodeEvaluation): readonly string[] =>
  kvmProblem === null ? unmetPreferences : [`${node} ${KVM_PROBLEMS[kvmProblem].description}`, ...unmetPreferences];

const getKvmRank = ({ kvmProblem }: NodeEvaluation): number =>
  kvmProblem === null ? 0 : KVM_PROBLEMS[kvmProblem].rank;

/** Sorts the nodes with KVM first, and then by the fewest violations of preferred rules. */
export const compareDrawbacks = (a: NodeEvaluation, b: NodeEvaluation): number =>
  getKvmRank(a) - getKvmRank(b) || a.unmetPreferences.length - b.unmetPreferences.length;

/**
 * Sorts the best node first: by `compareDrawbacks`, then by the smallest share of allocated memory (the "least
 * allocated" strategy of kube-scheduler), then by the fewest VMs.
 */
export const compareEvaluations = (a: NodeEvaluation, b: NodeEvaluation): number =>
  compareDrawbacks(a, b) || a.rankedShare - b.rankedShare || a.vmCount - b.vmCount || compareNatural(a.node, b.node);

/** Returns the best suitable node, or null if no node is suitable. */
export const findBestNode = (evaluations: readonly NodeEvaluation[]): NodeEvaluation | null => {
  let best: NodeEvaluation | null = null;
  for (const evaluation of evaluations)
    if (isSuitable(evaluation) && (best === null || compareEvaluations(evaluation, best) < 0)) best = evaluation;
  return best;
};

/** Checks that a pool can take the `bytes` that are written immediately. Unknown free space (null) passes. */
export const checkFreeSpace = (
  { node, pool, bytes }: { readonly node: string; readonly pool: string; readonly bytes: number },
  freeBytes: number | null,
): Rejection | null => {
  const requiredBytes = bytes + MIN_FREE_BYTES;
  if (freeBytes === null || freeBytes >= requiredBytes) return null;
  const shortage = `${formatMib(freeBytes)} free in storage pool ${pool}, but ${formatMib(requiredBytes)} is required`;
  return { code: 'POOL_FULL', message: `${node} has ${shortage}` };
};

/**
 * Builds the error for a request whose nodes were all rejected, with the first reason for each node. The code is
 * `NOT_FOUND` for an unknown node. It is `NODE_UNREACHABLE`, `QEMU_MISSING`, `POOL_FULL` or `POOL_UNUSABLE` if all
 * nodes share that reason, and otherwise `NODE_UNSCHEDULABLE`.
 */
export const toPlacementError = (
  request: PlacementRequest,
  evaluations: readonly NodeEvaluation[],
  { nodes }: Pick<PlacementCluster, 'nodes'>,
): AppError => {
  if (evaluations.length === 0) return noNodeError(request, nodes);
  const rejections = evaluations.flatMap((evaluation) => evaluation.rejections.slice(0, 1));
  const [code = 'NODE_UNSCHEDULABLE', ...otherCodes] = new Set(rejections.map((rejection) => rejection.code));
  const reasons = rejections.slice(0, MAX_NODES_IN_ERROR).map(({ message }) => message);
  if (rejections.length > reasons.length) reasons.push(`${rejections.length - reasons.length} more were rejected`);
  return new AppError(otherCodes.length === 0 ? code : 'NODE_UNSCHEDULABLE', {
    message: `no host can run VM ${request.vm.name}: ${[...new Set(reasons)].join('; ')}`,
    ...(rejections.some(({ isRule }) => isRule) && {
      hint: "Change the VM's placement rules or the labels that they select, or add a suitable host.",
    }),
  });
};

const noNodeError = ({ vm, node }: PlacementRequest, nodes: readonly PlacementNode[]): AppError => {
  const hint = nodes.length === 0 ? NO_NODES_HINT : describeNodes(nodes);
  if (node !== undefined) return new AppError('NOT_FOUND', { message: `host ${node} does not exist`, hint });
  return new AppError('NODE_UNSCHEDULABLE', {
    message: `no ${nodes.length === 0 ? '' : 'other '}host is available to run VM ${vm.name}`,
    hint,
  });
};

const describeNodes = (nodes: readonly PlacementNode[]): Wording =>
  nodes.length > MAX_NODES_IN_ERROR
    ? advice`Run ${step('list-nodes')} to list the hosts.`
    : `Existing hosts: ${nodes.map(({ name }) => name).join(', ')}.`;

const formatMib = (bytes: number): string => `${Math.floor(bytes / MIB)} MiB`;

/** The pools and networks that are registered in the cluster. */
type RegisteredResources = {
  readonly pools: readonly { readonly place: PoolLocation; readonly nodes: readonly string[] }[];
  readonly networks: readonly NetworkConfig[];
};

/**
 * Returns why a VM must stay on its node, or null if it may leave.
 *
 * After a restore, a VM's spec can come from its node, which is not trusted to make other nodes open paths or join
 * bridges. Each pool and network in the spec must therefore be registered in the cluster, and the VM's current node
 * must have the pool.
 */
export const findPinReason = (
  { spec, node }: { readonly spec: VmSpec; readonly node: string },
  { pools, networks }: RegisteredResources,
): string | null => {
  const isKnown = ({ name, path }: PoolLocation) =>
    pools.some(
      ({ place, nodes }) => place.name === name && place.path === path && (path === null || nodes.includes(node)),
    );
  const volume = [...getOwnedVolumes(spec), ...getInsertedIsos(spec).map((iso) => iso.volume)].find(
    ({ pool }) => !isKnown(pool),
  );
  if (volume !== undefined)
    return `VM ${spec.name} must stay on host ${node}, because its storage pool ${volume.pool.name} is not registered for that host`;
  // A null path means the node's local pool. On another node, that pool holds the disks of other VMs.
  if (spec.ha && getOwnedVolumes(spec).some(({ pool }) => pool.path === null))
    return `VM ${spec.name} must stay on host ${node}, because it has HA enabled but does not use a shared storage pool`;
  const reason = findDeviceReason((rules) => rules.findPinReason?.(spec, { networks }));
  return reason && `VM ${spec.name} must stay on host ${node}, because ${reason}`;
};
