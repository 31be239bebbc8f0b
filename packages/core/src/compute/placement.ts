/** The VM scheduler: pure functions that filter the nodes that can run a VM and choose the least loaded one. */
import { compareNatural } from '../cluster/natural-order';
import { AppError } from '../errors/app-error';
import type { ErrorCode } from '../errors/codes';
import type { NodeState } from './node';
import { getOwnedVolumes, type NetworkConfig, type PoolLocation, type VmSpec } from './vm';

const MIB = 2 ** 20;
/** The memory reserved for the host, Quorate and etcd. A small host reserves a quarter of its memory instead. */
const HOST_RESERVED_BYTES = 512 * MIB;
/**
 * The minimum free space in a pool. Disks grow as they are written, so with less space QEMU would pause the guest
 * almost immediately.
 */
const MIN_FREE_BYTES = 32 * MIB;

/** A node as the scheduler sees it. */
export type PlacementNode = {
  readonly name: string;
  readonly state: NodeState;
  readonly memoryBytes: number;
  readonly qemuVersion: string | null;
};
/**
 * An existing VM as the scheduler sees it. `isRunning` means that the VM is running or about to start, so its memory is
 * allocated.
 */
export type PlacementVm = {
  readonly name: string;
  readonly node: string;
  readonly memoryBytes: number;
  readonly isRunning: boolean;
};
/** A storage pool with its free space on each node. `freeBytes` is null if unknown. */
export type PlacementPool = {
  readonly name: string;
  readonly nodes: readonly { readonly node: string; readonly freeBytes: number | null }[];
};

/** The requirements of the VM to place. */
export type PlacementRequest = {
  /** The VM's name. An existing VM with this name is not counted as load. */
  readonly name: string;
  /** The memory to allocate, or 0 if the VM will not be started. */
  readonly memoryBytes: number;
  /** The required pools. `bytes` is the amount written immediately, or null to skip the free space check. */
  readonly pools: readonly { readonly pool: PlacementPool; readonly bytes: number | null }[];
  /** If set, only this node is considered. */
  readonly node?: string | undefined;
  readonly excludedNodes?: readonly string[];
  /** The names of the VMs whose nodes are avoided if possible (anti-affinity). */
  readonly spread?: readonly string[];
  /** An additional check. Returns why the node is unsuitable, as a sentence that names the node, or null. */
  readonly checkNode?: (node: string) => string | null;
};
type Cluster = { readonly nodes: readonly PlacementNode[]; readonly vms: readonly PlacementVm[] };
/** Why a node is unsuitable. `reason` follows the node's name, unless `isSentence` is set. */
type Rejection = { readonly code: ErrorCode; readonly reason: string; readonly isSentence?: true };

const CORDONED: Rejection = { code: 'NODE_UNSCHEDULABLE', reason: 'is cordoned' };

/**
 * Chooses the node for a VM. Among the suitable nodes, it prefers the fewest anti-affinity VMs, then the smallest share
 * of allocated memory, then the fewest VMs. Memory is not overcommitted, but CPUs and disk space can be.
 *
 * @returns The node's name.
 * @throws AppError `NOT_FOUND`, `NODE_UNREACHABLE`, `QEMU_MISSING`, `POOL_FULL` or `NODE_UNSCHEDULABLE`, with the
 *   reason for each node.
 */
export const placeVm = (request: PlacementRequest, { nodes, vms }: Cluster): string => {
  const candidates = nodes.filter(({ name }) =>
    request.node === undefined ? !request.excludedNodes?.includes(name) : name === request.node,
  );
  if (candidates.length === 0) throw noNodeError(request, nodes);
  const scored = candidates.map((node) => {
    const nodeVms = vms.filter((vm) => vm.node === node.name && vm.name !== request.name);
    const allocatedBytes = nodeVms.reduce((sum, vm) => sum + (vm.isRunning ? vm.memoryBytes : 0), 0);
    const antiAffinityCount = nodeVms.filter(({ name }) => request.spread?.includes(name)).length;
    // A cordoned node still starts the VMs that it already has.
    const isExcluded =
      node.state === 'cordoned' && !vms.some((vm) => vm.node === node.name && vm.name === request.name);
    const rejection = isExcluded ? CORDONED : checkNode(node, request, allocatedBytes);
    return {
      name: node.name,
      rejection,
      antiAffinityCount,
      memoryShare: (allocatedBytes + request.memoryBytes) / node.memoryBytes,
      count: nodeVms.length,
    };
  });
  const [best] = scored
    .filter(({ rejection }) => rejection === null)
    .sort(
      (a, b) =>
        a.antiAffinityCount - b.antiAffinityCount ||
        a.memoryShare - b.memoryShare ||
        a.count - b.count ||
        compareNatural(a.name, b.name),
    );
  if (best !== undefined) return best.name;
  const [code = 'NODE_UNSCHEDULABLE', ...otherCodes] = new Set(scored.map(({ rejection }) => rejection?.code));
  const reasons = scored
    .slice(0, 8)
    .map(({ name, rejection }) => (rejection?.isSentence ? rejection.reason : `${name} ${rejection?.reason}`));
  throw new AppError(otherCodes.length === 0 ? code : 'NODE_UNSCHEDULABLE', {
    message: `no node can run VM ${request.name}: ${reasons.join('; ')}`,
  });
};

const checkNode = (node: PlacementNode, request: PlacementRequest, allocatedBytes: number): Rejection | null => {
  if (node.state === 'not-ready') return { code: 'NODE_UNREACHABLE', reason: 'is not ready' };
  if (node.state === 'maintenance') return { code: 'NODE_UNSCHEDULABLE', reason: 'is drained for maintenance' };
  if (node.qemuVersion === null) return { code: 'QEMU_MISSING', reason: 'does not have QEMU installed' };
  for (const { pool, bytes } of request.pools) {
    const freeBytes = pool.nodes.find((entry) => entry.node === node.name)?.freeBytes;
    if (freeBytes === undefined)
      return { code: 'NODE_UNSCHEDULABLE', reason: `does not have storage pool ${pool.name}` };
    if (bytes !== null && freeBytes !== null && freeBytes < bytes + MIN_FREE_BYTES)
      return {
        code: 'POOL_FULL',
        reason: `has ${formatMib(freeBytes)} free in storage pool ${pool.name}, but ${formatMib(bytes + MIN_FREE_BYTES)} is required`,
      };
  }
  const unmetRequirement = request.checkNode?.(node.name) ?? null;
  if (unmetRequirement !== null) return { code: 'NODE_UNSCHEDULABLE', reason: unmetRequirement, isSentence: true };
  const availableBytes = Math.max(
    0,
    node.memoryBytes - Math.min(HOST_RESERVED_BYTES, node.memoryBytes / 4) - allocatedBytes,
  );
  return request.memoryBytes > availableBytes
    ? {
        code: 'NODE_UNSCHEDULABLE',
        reason: `has ${formatMib(availableBytes)} of unallocated memory, but ${formatMib(request.memoryBytes)} is required`,
      }
    : null;
};

const NO_NODES_HINT =
  'Run "sudo quorated node enable" on a replica, or add a host with "quorate node token create". A node that has just started needs a few seconds to register.';

const noNodeError = ({ name, node }: PlacementRequest, nodes: readonly PlacementNode[]): AppError => {
  const names = nodes.map((entry) => entry.name).join(', ');
  const hint = nodes.length === 0 ? NO_NODES_HINT : `Existing nodes: ${names}.`;
  if (node !== undefined) return new AppError('NOT_FOUND', { message: `node ${node} does not exist`, hint });
  return new AppError('NODE_UNSCHEDULABLE', {
    message: `no ${nodes.length === 0 ? '' : 'other '}node is available to run VM ${name}`,
    hint,
  });
};

const formatMib = (bytes: number): string => `${Math.floor(bytes / MIB)} MiB`;

/** The pools and networks that are registered in the cluster. */
type RegisteredResources = {
  readonly pools: readonly { readonly place: PoolLocation; readonly nodes: readonly { readonly node: string }[] }[];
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
      ({ place, nodes }) =>
        place.name === name && place.path === path && (path === null || nodes.some((entry) => entry.node === node)),
    );
  const volume = [...getOwnedVolumes(spec), ...(spec.iso === null ? [] : [spec.iso.volume])].find(
    ({ pool }) => !isKnown(pool),
  );
  if (volume !== undefined)
    return `VM ${spec.name} must stay on node ${node}, because its storage pool ${volume.pool.name} is not registered for that node`;
  // A null path means the node's local pool. On another node, that pool holds the disks of other VMs.
  if (spec.ha && getOwnedVolumes(spec).some(({ pool }) => pool.path === null))
    return `VM ${spec.name} must stay on node ${node}, because it has HA enabled but does not use a shared storage pool`;
  const isSame = (entry: NetworkConfig, other: NetworkConfig) =>
    (['name', 'type', 'bridge', 'cidr'] as const).every((field) => entry[field] === other[field]);
  const nic = spec.nics.find(({ network }) => !networks.some((known) => isSame(known, network)));
  return nic === undefined
    ? null
    : `VM ${spec.name} must stay on node ${node}, because its network ${nic.network.name} is not registered in the cluster`;
};
