/**
 * The schemas of a node, which is a host that runs VMs: the facts that its agent reports, and its state in the cluster.
 */
import * as z from 'zod';
import type { ErrorCode } from '../errors/codes';
import { LABEL_FIELDS } from '../resources/metadata';
import { DiskIoFailureSchema } from './pool-file-system';

/** The most lost pools that one heartbeat names. */
export const MAX_LOST_POOLS = 64;
export const MAX_NFS_SERVERS = 32;

const ShortTextSchema = z.string().max(64);
export const MAX_NODE_ADDRESSES = 256;
export const MAX_FORWARD_PORTS_LENGTH = 1_024;
export const MAX_KVM_FAILURE_LENGTH = 300;
export const MAX_WATCHDOG_FAILURE_LENGTH = 300;
/** The most hosts that a node pings. */
export const MAX_PROBED_HOSTS = 16;

/** Ceph uses the storage network, and everything else the management network. They can be the same. */
export const LINK_NETWORKS = ['management', 'storage'] as const;
export type LinkNetwork = (typeof LINK_NETWORKS)[number];

/** A host whose replies to a node's pings are missing: all of them, some, or those of full size. */
export const LinkFaultSchema = z.object({
  host: ShortTextSchema,
  network: z.enum(LINK_NETWORKS),
  fault: z.enum(['down', 'loss', 'large-frames']),
});
export type LinkFault = z.infer<typeof LinkFaultSchema>;
export type LinkFaultKind = LinkFault['fault'];
const ProbedHostsSchema = z.array(ShortTextSchema).max(MAX_PROBED_HOSTS);

/**
 * The static properties of a node's host. `qemuVersion` and `accel` are null if QEMU is not installed. A node joins before
 * its services start, so the optional fields are absent until its first heartbeat.
 */
export const NodeFactsSchema = z.object({
  /** The agent's random ID. After a restore, it distinguishes this host from another host with the same name. */
  agentId: ShortTextSchema.regex(/^[\w-]+$/).optional(),
  cpus: z.number().int().min(0),
  memoryBytes: z.number().min(0),
  /** The part of `memoryBytes` that is reserved for the host's Ceph daemons. Absent until the host service has responded. */
  storageMemoryBytes: z.number().min(0).optional(),
  /** The CPU architecture as Node.js names it, such as x64 or arm64. */
  arch: ShortTextSchema,
  /** QEMU's accelerator. `tcg` is software emulation, which is many times slower than KVM. */
  accel: z.enum(['kvm', 'tcg']).nullable(),
  /** Why KVM does not work. It is null if KVM works, or if `node.accel` is `tcg`. */
  kvmFailure: z.string().max(MAX_KVM_FAILURE_LENGTH).nullable().optional(),
  /** The number of VMs that are still emulated because they started before KVM worked. */
  vmsAwaitingKvm: z.number().int().min(0).optional(),
  /** Why VMs do not use io_uring in any pool, or null if they can. Absent until the node has tested its QEMU. */
  ioUringFailure: DiskIoFailureSchema.optional(),
  /** Why disks have no I/O thread, or null if they have one. */
  ioThreadFailure: DiskIoFailureSchema.optional(),
  qemuVersion: ShortTextSchema.nullable(),
  quorateVersion: ShortTextSchema,
  /** What the node can run; see `capabilities.ts`. */
  capabilities: z.array(ShortTextSchema).max(64).optional(),
  /** The host's IPv4 addresses, each with a prefix length. */
  addresses: z.array(ShortTextSchema).max(MAX_NODE_ADDRESSES).optional(),
  /** True if VMs run as the daemon's user and `node.allow_shared_user` is not set. */
  hasUnexpectedSharedUser: z.boolean().optional(),
  /** The address at which users reach forwarded ports. */
  forwardHost: z.ipv4().optional(),
  /** The setting `node.forward_ports`. */
  forwardPorts: z.string().max(MAX_FORWARD_PORTS_LENGTH).optional(),
  /** The setting `node.transfer_ports`. */
  transferPorts: ShortTextSchema.optional(),
  /** Why `node.watchdog_device` is not armed although HA VMs run, or null. */
  watchdogFailure: z.string().max(MAX_WATCHDOG_FAILURE_LENGTH).nullable().optional(),
  /** The names of the storage pools whose storage does not respond to this node. */
  lostPools: z.array(ShortTextSchema).max(MAX_LOST_POOLS).optional(),
  /** The hosts that this node pings on each network. */
  probedHosts: z.object({ management: ProbedHostsSchema, storage: ProbedHostsSchema }).optional(),
  /** The failing pings among `probedHosts`. They are only evidence, which `findNetworkFaults` evaluates. */
  linkFaults: z
    .array(LinkFaultSchema)
    .max(LINK_NETWORKS.length * MAX_PROBED_HOSTS)
    .optional(),
  /** The NFS servers that the host has mounted, as HOST:PORT. They trust the node's address, which guests share. */
  nfsServers: z.array(ShortTextSchema).max(MAX_NFS_SERVERS).optional(),
  /** The names of the storage pools that could accept this node's delayed writes after a failover. */
  haUnsafePools: z.array(ShortTextSchema).max(MAX_LOST_POOLS).optional(),
  /** True from the start of the host's shutdown until its agent starts again. */
  isShuttingDown: z.boolean().optional(),
});
export type NodeFacts = z.infer<typeof NodeFactsSchema>;

/** Returns a phrase for io_uring and one for the I/O thread, or none if the node has not tested them. */
export const describeNodeDiskIo = (facts: Pick<NodeFacts, 'ioThreadFailure' | 'ioUringFailure'>): string[] =>
  Object.entries({ io_uring: facts.ioUringFailure, 'I/O thread': facts.ioThreadFailure }).flatMap(([name, failure]) => {
    if (failure === undefined) return [];
    return failure === null ? name : `no ${name}, because ${failure}`;
  });

const FAULT_PHRASES = { down: 'no replies', loss: 'packet loss', 'large-frames': 'large frames are dropped' };

export const describeLinkFault = ({ host, network, fault }: LinkFault): string =>
  `${host} on the ${network} network (${FAULT_PHRASES[fault]})`;

/** Returns the bytes of a node's memory that are not reserved for Ceph. */
export const getUsableMemoryBytes = ({
  memoryBytes,
  storageMemoryBytes = 0,
}: Pick<NodeFacts, 'memoryBytes' | 'storageMemoryBytes'>): number => Math.max(0, memoryBytes - storageMemoryBytes);

/**
 * - `not-ready`: the node has missed two heartbeats.
 * - `cordoned`: the node is reachable and keeps its VMs, but no other VM is placed on it.
 * - `maintenance`: the node was drained. No VM is placed or started on it, whether or not it is reachable. A reachable
 *   node whose host is shutting down has this state too.
 */
export const NodeStateSchema = z.enum(['ready', 'not-ready', 'cordoned', 'maintenance']);
export type NodeState = z.infer<typeof NodeStateSchema>;

/** A node's facts together with its state in the cluster. */
export const NodeInfoSchema = NodeFactsSchema.omit({ agentId: true, isShuttingDown: true }).extend({
  name: z.string(),
  ...LABEL_FIELDS,
  state: NodeStateSchema,
  /** Present while the node is cordoned, even if its state is `not-ready` or `maintenance`. */
  isCordoned: z.boolean().optional(),
  /** True while the node sends heartbeats, even if it is in maintenance. */
  isAlive: z.boolean(),
  /** The time at which `isAlive` last changed, in ISO 8601 format. */
  since: z.string(),
  /** True if the agent runs inside the replica of the same name. */
  isReplica: z.boolean(),
  /** Present if an administrator trusts the node with backup repositories. A replica is trusted without it. */
  isTrusted: z.boolean().optional(),
  joinedAt: z.string(),
});
export type NodeInfo = z.infer<typeof NodeInfoSchema>;

/**
 * Returns true if the node is reachable and not drained. Cordoning only affects the placement of VMs, so a cordoned
 * node is in service.
 */
export const isInService = ({ state }: { readonly state: NodeState }): boolean =>
  state === 'ready' || state === 'cordoned';

type NodeReadiness = Pick<NodeInfo, 'qemuVersion' | 'state'>;
type Obstacle = { readonly reason: string; readonly code: ErrorCode };

/** Lists what keeps any VM off a node. Each `reason` follows the node's name. `isNew` means that the VM is not there yet. */
export const listNodeObstacles = (
  { state, qemuVersion }: NodeReadiness,
  { isNew }: { readonly isNew: boolean },
): Obstacle[] => {
  const obstacles: Obstacle[] = [];
  if (state === 'not-ready') obstacles.push({ reason: 'is not ready', code: 'NODE_UNREACHABLE' });
  if (state === 'maintenance') obstacles.push({ reason: 'is in maintenance', code: 'NODE_UNSCHEDULABLE' });
  if (state === 'cordoned' && isNew) obstacles.push({ reason: 'accepts no new VMs', code: 'NODE_UNSCHEDULABLE' });
  if (qemuVersion === null) obstacles.push({ reason: 'does not have QEMU installed', code: 'QEMU_MISSING' });
  return obstacles;
};

export const acceptsNewVms = ({ status }: { readonly status: NodeReadiness }): boolean =>
  listNodeObstacles(status, { isNew: true }).length === 0;
