/** Which node a machine runs on: those that can are found, and the least loaded of them is taken. Pure. */
import { inNaturalOrder } from '../cluster/natural-order';
import { AppError } from '../errors/app-error';
import type { ErrorCode } from '../errors/codes';
import type { NodeState } from './node';
import { type NetworkPlace, ownVolumesOf, type PoolPlace, type VmSpec } from './vm';

const MIB = 2 ** 20;
/** What is left to the host itself, Quorate and etcd: this, or a quarter of a small one. */
const HOST_BYTES = 512 * MIB;
/** Disks take room as they are written; with less than this left a guest would be held at once. */
const LEAST_FREE_BYTES = 32 * MIB;

export type PlacedNode = {
  readonly name: string;
  readonly state: NodeState;
  readonly memoryBytes: number;
  readonly qemuVersion: string | null;
};
/** `isRunning`: it runs or is about to, and takes its memory. */
export type PlacedVm = {
  readonly name: string;
  readonly node: string;
  readonly memoryBytes: number;
  readonly isRunning: boolean;
};
export type PlacedPool = {
  readonly name: string;
  readonly nodes: readonly { readonly node: string; readonly freeBytes: number | null }[];
};

export type PlacementWish = {
  /** Does not count among the others. */
  readonly name: string;
  /** 0: it is not started. */
  readonly memoryBytes: number;
  /** With what is written there at once; null: nothing. */
  readonly pools: readonly { readonly pool: PlacedPool; readonly bytes: number | null }[];
  /** This one or none. */
  readonly node?: string | undefined;
  readonly notOn?: readonly string[];
  /** Machines that it keeps away from, as far as there are nodes. */
  readonly spread?: readonly string[];
  /** Why else it cannot be on a node, as a sentence that names that. */
  readonly lacks?: (node: string) => string | null;
};
type Cluster = { readonly nodes: readonly PlacedNode[]; readonly vms: readonly PlacedVm[] };
type Unfit = { readonly code: ErrorCode; readonly words: string; readonly isSentence?: true };

const CORDONED: Unfit = { code: 'NODE_UNSCHEDULABLE', words: 'is cordoned' };

/**
 * The name of the node: fewest machines that it is to keep away from, then the smallest part of its memory taken, then fewest machines. Memory is never
 * promised twice; processors and thin disks are.
 *
 * @throws AppError NOT_FOUND, NODE_UNREACHABLE, QEMU_MISSING, POOL_FULL or NODE_UNSCHEDULABLE, with the reason of each node.
 */
export const placeVm = (wish: PlacementWish, { nodes, vms }: Cluster): string => {
  const wanted = nodes.filter(({ name }) =>
    wish.node === undefined ? !wish.notOn?.includes(name) : name === wish.node,
  );
  if (wanted.length === 0) throw noNode(wish, nodes);
  const judged = wanted.map((node) => {
    const there = vms.filter((vm) => vm.node === node.name && vm.name !== wish.name);
    const takenBytes = there.reduce((sum, vm) => sum + (vm.isRunning ? vm.memoryBytes : 0), 0);
    const near = there.filter(({ name }) => wish.spread?.includes(name)).length;
    // A cordoned node still starts the VMs that it already has.
    const isExcluded = node.state === 'cordoned' && !vms.some((vm) => vm.node === node.name && vm.name === wish.name);
    const unfit = isExcluded ? CORDONED : unfitOf(node, wish, takenBytes);
    return {
      name: node.name,
      unfit,
      near,
      part: (takenBytes + wish.memoryBytes) / node.memoryBytes,
      count: there.length,
    };
  });
  const [best] = judged
    .filter(({ unfit }) => unfit === null)
    .sort(
      (one, other) =>
        one.near - other.near ||
        one.part - other.part ||
        one.count - other.count ||
        inNaturalOrder(one.name, other.name),
    );
  if (best !== undefined) return best.name;
  const [code = 'NODE_UNSCHEDULABLE', ...otherCodes] = new Set(judged.map(({ unfit }) => unfit?.code));
  const reasons = judged
    .slice(0, 8)
    .map(({ name, unfit }) => (unfit?.isSentence ? unfit.words : `${name} ${unfit?.words}`));
  throw new AppError(otherCodes.length === 0 ? code : 'NODE_UNSCHEDULABLE', {
    message: `no node can run VM ${wish.name}: ${reasons.join('; ')}`,
  });
};

const unfitOf = (node: PlacedNode, wish: PlacementWish, takenBytes: number): Unfit | null => {
  if (node.state === 'not-ready') return { code: 'NODE_UNREACHABLE', words: 'is not ready' };
  if (node.state === 'maintenance') return { code: 'NODE_UNSCHEDULABLE', words: 'is drained for maintenance' };
  if (node.qemuVersion === null) return { code: 'QEMU_MISSING', words: 'does not have QEMU installed' };
  for (const { pool, bytes } of wish.pools) {
    const freeBytes = pool.nodes.find((one) => one.node === node.name)?.freeBytes;
    if (freeBytes === undefined)
      return { code: 'NODE_UNSCHEDULABLE', words: `does not have storage pool ${pool.name}` };
    if (bytes !== null && freeBytes !== null && freeBytes < bytes + LEAST_FREE_BYTES)
      return {
        code: 'POOL_FULL',
        words: `has ${mib(freeBytes)} free in storage pool ${pool.name}, but ${mib(bytes + LEAST_FREE_BYTES)} is required`,
      };
  }
  const lacking = wish.lacks?.(node.name) ?? null;
  if (lacking !== null) return { code: 'NODE_UNSCHEDULABLE', words: lacking, isSentence: true };
  const leftBytes = Math.max(0, node.memoryBytes - Math.min(HOST_BYTES, node.memoryBytes / 4) - takenBytes);
  return wish.memoryBytes > leftBytes
    ? {
        code: 'NODE_UNSCHEDULABLE',
        words: `has ${mib(leftBytes)} of unallocated memory, but ${mib(wish.memoryBytes)} is required`,
      }
    : null;
};

const NO_NODES_HINT =
  'Run "sudo quorated node enable" on a replica, or add a host with "quorate node token create". A node that has just started needs a few seconds to register.';

const noNode = ({ name, node }: PlacementWish, nodes: readonly PlacedNode[]): AppError => {
  const names = nodes.map((one) => one.name).join(', ');
  const hint = nodes.length === 0 ? NO_NODES_HINT : `Existing nodes: ${names}.`;
  if (node !== undefined) return new AppError('NOT_FOUND', { message: `node ${node} does not exist`, hint });
  return new AppError('NODE_UNSCHEDULABLE', {
    message: `no ${nodes.length === 0 ? '' : 'other '}node is available to run VM ${name}`,
    hint,
  });
};

const mib = (bytes: number): string => `${Math.floor(bytes / MIB)} MiB`;

/** What the cluster itself has recorded. */
type Known = {
  readonly pools: readonly { readonly place: PoolPlace; readonly nodes: readonly { readonly node: string }[] }[];
  readonly networks: readonly NetworkPlace[];
};

/**
 * Why a machine must stay on its node; null: it may leave. Its spec may be what that node told after a restore, and no other node opens a path or joins a
 * bridge on a node's word: each has to be the cluster's own, and one that this node has itself.
 */
export const whyPinned = (
  { spec, node }: { readonly spec: VmSpec; readonly node: string },
  { pools, networks }: Known,
): string | null => {
  const isKnown = ({ name, path }: PoolPlace) =>
    pools.some(
      ({ place, nodes }) =>
        place.name === name && place.path === path && (path === null || nodes.some((one) => one.node === node)),
    );
  const volume = [...ownVolumesOf(spec), ...(spec.iso === null ? [] : [spec.iso.volume])].find(
    ({ pool }) => !isKnown(pool),
  );
  if (volume !== undefined)
    return `VM ${spec.name} must stay on node ${node}, because its storage pool ${volume.pool.name} is not registered for that node`;
  // The own pool of another node holds other machines' disks.
  if (spec.ha && ownVolumesOf(spec).some(({ pool }) => pool.path === null))
    return `VM ${spec.name} must stay on node ${node}, because it has HA enabled but does not use a shared storage pool`;
  const isSame = (one: NetworkPlace, other: NetworkPlace) =>
    (['name', 'type', 'bridge', 'cidr'] as const).every((field) => one[field] === other[field]);
  const nic = spec.nics.find(({ network }) => !networks.some((known) => isSame(known, network)));
  return nic === undefined
    ? null
    : `VM ${spec.name} must stay on node ${node}, because its network ${nic.network.name} is not registered in the cluster`;
};
