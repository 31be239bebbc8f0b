/**
 * The protocol between replicas and agents for VM migration. Both nodes first store
 * a migration mark on the VM, and a marked VM does not start anywhere until its node has asked a replica for the
 * outcome. A single write to the VM's record decides the outcome.
 */

import * as z from 'zod';
import { ChannelIdSchema, TransferAddressSchema, TransferKeySchema } from '../nodes/channel-calls';
import { agentRequest, nodeCall, nodeStream } from '../nodes/link';
import { DowntimeSchema } from './downtime';
import { NetworkBackendSchema, TrackedConnectionsSchema } from './network-backend';
import { SignedVmSchema } from './signed-vm';
import { MachineTypeSchema, VmIdSchema, VmIsoSchema, VmSpecSchema, VolumeSchema } from './vm';
import { FencedSchema } from './vm-calls';

const AttemptSchema = z.string().regex(/^[0-9a-f]{8}$/);

/**
 * The mark that a node stores on a VM during a migration attempt. The role `both` means that only the pool changes. At
 * the end, the node deletes those of `volumes` that the VM does not use. `generation` is the cluster's generation.
 */
export const MigrationMarkSchema = z.object({
  attempt: AttemptSchema,
  role: z.enum(['source', 'target', 'both']),
  peer: z.string().max(64),
  generation: z.number().int(),
  volumes: z.array(VolumeSchema).max(256),
  /** The temporary volume, one of `volumes`, that receives the memory of a VM that a failed disk write has paused. */
  savedMemory: VolumeSchema.optional(),
  /** The ISO image from which the migrated process has booted once, as the new process must open it. */
  bootIso: VmIsoSchema.optional(),
});
export type MigrationMark = z.infer<typeof MigrationMarkSchema>;

/** The VM state that the source hands over to the target. */
const HandoverSchema = z.object({
  isRunning: z.boolean(),
  isPaused: z.boolean(),
  /** Since when the guest has been running, if it continues without a restart. The target keeps this time. */
  runningSince: z.string().max(64).optional(),
  /**
   * The QEMU machine type and the actual memory size of the process whose memory is migrated, which the
   * target's process must match. Null if no memory is migrated.
   */
  process: z.object({ machineType: MachineTypeSchema, memoryBytes: z.number().int().positive() }).nullable(),
  consoleLog: z.base64().max(65_536),
});

const HostSchema = z.object({
  accel: z.enum(['kvm', 'tcg']),
  version: z.string(),
  cpuName: z.string(),
  /** The network backend of new processes. */
  networkBackend: NetworkBackendSchema,
  /** Why the node cannot start a VM in an overlay network now. Absent if it can. */
  networkProblem: z.object({ message: z.string(), hint: z.string() }).optional(),
  /** Why the node cannot open the KVM device although its VMs use KVM. Absent if it can. */
  kvmProblem: z.string().optional(),
  /** True if the node would pause the VM that the request names while it sends the memory (see guest-memory.ts). */
  pausesGuest: z.boolean().optional(),
});
/** The properties of a node that determine whether live migration is possible. */
export type MigrationHost = z.infer<typeof HostSchema>;

const EmptySchema = z.object({});
const AttemptInputSchema = FencedSchema.extend({ attempt: AttemptSchema });
const TransferInputSchema = AttemptInputSchema.extend({
  /** The slots of the disks that are copied while the VM runs. */
  disks: z.array(z.number().int().min(0)),
  /** True if `listen` and `dial` have connected the nodes. Otherwise, the streams `out` and `in` carry the data. */
  isDirect: z.boolean().default(false),
  /** The bandwidth limit, or 0 for no limit. */
  bytesPerSecond: z.number().int().min(0).default(0),
});

/** Where the target accepts the memory and the disks. `disks` is null if no disk is copied. */
const AddressesSchema = z.object({ memory: TransferAddressSchema, disks: TransferAddressSchema.nullable() });
export type MigrationAddresses = z.infer<typeof AddressesSchema>;

/** The age of an event in milliseconds, or null if it is unknown. An age needs no synchronized clocks. */
const AgeSchema = z.number().min(0).nullable();

/** The target's firewall needs the guest's open connections before the guest resumes. */
const ConnectionsSchema = z.object({ connections: TrackedConnectionsSchema });

/** The calls of a migration, in the order in which the job makes them. */
export const migrationCalls = {
  /** Returns whether all of the node's migration slots are taken, and its bandwidth limit (0 for none). */
  limits: nodeCall('migration.limits', EmptySchema, z.object({ isFull: z.boolean(), bytesPerSecond: z.int().min(0) })),
  host: nodeCall('migration.host', z.object({ id: VmIdSchema.optional() }), HostSchema),
  /** Makes the target store the VM's spec and the mark. */
  expect: nodeCall(
    'migration.expect',
    FencedSchema.extend({ spec: VmSpecSchema, mark: MigrationMarkSchema }),
    EmptySchema,
  ),
  /**
   * Makes the source store the mark. If the migration is not live, the guest has `waitMs` to shut down. Throws
   * `DOWNTIME_NOT_ALLOWED`, and changes nothing, if the guest would have more downtime than `acceptedDowntime`.
   */
  leave: nodeCall(
    'migration.leave',
    FencedSchema.extend({
      mark: MigrationMarkSchema,
      isLive: z.boolean(),
      acceptedDowntime: DowntimeSchema.optional(),
      waitMs: z.number().int().positive(),
    }),
    HandoverSchema.extend({
      /** The source will pause the guest while it sends the memory (see guest-memory.ts). */
      pausesGuest: z.boolean(),
    }),
  ),
  /** Makes the source write the memory to the target's `savedMemory`, over a channel to the stream `in`. */
  saveMemory: nodeCall(
    'migration.save-memory',
    TransferInputSchema.extend({ channelId: ChannelIdSchema }),
    EmptySchema,
  ),
  /** Makes the target open its ports for a direct migration. Throws `NODE_PEER_UNREACHABLE`. */
  listen: nodeCall('migration.listen', TransferInputSchema.extend({ key: TransferKeySchema }), AddressesSchema),
  /** Makes the source connect to those ports, and to the stream `peer`. Throws `NODE_PEER_UNREACHABLE`. */
  dial: nodeCall(
    'migration.dial',
    TransferInputSchema.extend({ key: TransferKeySchema, addresses: AddressesSchema, channelId: ChannelIdSchema }),
    EmptySchema,
  ),
  /** Makes the target start the process that receives the memory, if memory is migrated. */
  prepare: nodeCall('migration.prepare', TransferInputSchema.extend({ handover: HandoverSchema }), EmptySchema),
  /** Makes the source mirror the disks. Returns when the copies are in sync, and keeps them in sync. */
  mirror: nodeCall('migration.mirror', TransferInputSchema, EmptySchema),
  /** Makes the source send the memory. Returns when the guest is paused and all of its state is sent. */
  send: nodeCall('migration.send', TransferInputSchema, ConnectionsSchema.extend({ pausedAgoMs: AgeSchema })),
  /** Returns when the target has received all state. The guest is still paused. */
  receive: nodeCall('migration.receive', TransferInputSchema.extend(ConnectionsSchema.shape), EmptySchema),
  /** Makes either node request the outcome of the migration now and act on it. Nodes also do this periodically. */
  settle: nodeCall(
    'migration.settle',
    z.object({ id: VmIdSchema }),
    z.object({ isSettled: z.boolean(), resumedAgoMs: AgeSchema }),
  ),
};

/** Identifies one part of a transfer. `disk` is a slot, or null for the memory. */
const PartSchema = z.object({ id: VmIdSchema, attempt: AttemptSchema, disk: z.number().int().min(0).nullable() });

export const migrationStreams = {
  /** Opens when the node has a free migration slot, and holds the slot until it closes. It carries no data. */
  slot: nodeStream('migration.slot', z.object({ project: z.string().optional() })),
  /** Connects the two agents during a direct migration, so that each detects the loss of the other. It carries no data. */
  peer: nodeStream('migration.peer', PartSchema.omit({ disk: true })),
  /** The source's end of QEMU's migration stream or NBD connection, for a replica that relays the data. */
  out: nodeStream('migration.out', PartSchema),
  /** The target's end. If the mark names `savedMemory`, the stream writes to that volume. */
  in: nodeStream('migration.in', PartSchema),
};

const VerdictSchema = z.discriminatedUnion('kind', [
  /** The migration is in progress, or its outcome is not known yet. */
  z.object({ kind: z.literal('open') }),
  /**
   * The VM belongs to the requesting node. `spec` is its new spec, or null to keep the node's spec. `isStale` means
   * that the VM may have run elsewhere in the meantime, so a paused process on this node must not resume. `signed`
   * is the VM's current record. A target gets no signed record before this verdict.
   */
  z.object({
    kind: z.literal('keep'),
    spec: VmSpecSchema.nullable(),
    isStale: z.boolean().optional(),
    signed: SignedVmSchema.optional(),
  }),
  /**
   * The VM belongs to the other node, which has not taken over yet. The node stops the process and keeps everything
   * else.
   */
  z.object({ kind: z.literal('reserved') }),
  z.object({ kind: z.literal('remove'), unused: z.array(VolumeSchema) }),
]);
/**
 * The outcome of a migration for one node. `remove` means that the VM is on another node or was deleted, so the node
 * deletes the `unused` volumes.
 */
export type MigrationVerdict = z.infer<typeof VerdictSchema>;

/** The request with which an agent asks for the outcome of a migration. */
export const migrationRequests = {
  /** Starts the live migration of all VMs of the node that allow it. Without `canProgress`, another round is useless. */
  evacuate: agentRequest('migration.evacuate', z.object({}), z.object({ canProgress: z.boolean() })),
  /** Asks whether a migration still needs the node as its source. */
  checkEvacuation: agentRequest('migration.check-evacuation', z.object({}), z.object({ isMigrating: z.boolean() })),
  verdict: agentRequest('migration.verdict', z.object({ id: VmIdSchema, mark: MigrationMarkSchema }), VerdictSchema),
};
