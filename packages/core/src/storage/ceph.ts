/**
 * The host service's operations on the Ceph cluster that Quorate runs. See
 * apps/daemon/src/modules/storage/replicated/DESIGN.md for the order in which the replicas call them.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { HostTextSchema, hostCall } from '../hosts/call';
import { RESERVED_FIELD } from '../hosts/devices';
import { DiskSelectionSchema } from '../hosts/disks';
import { POOL_USER_PATTERN } from './keys';
import { CephConnectionSchema } from './rbd';

/** The only pool in Ceph. The storage pool that refers to it can have any name. */
export const CEPH_POOL = 'vms';
export const CEPH_MONITOR_PORT = 3_300;
/** The monitor's port, and Ceph's default range for the other daemons. */
export const CEPH_PORTS = { monitor: CEPH_MONITOR_PORT, first: 6_800, last: 7_568 };
export const COPIES = 3;
export const MONITOR_COUNT = 3;
export const MAX_OSDS = 1_024;
const MAX_MONITORS = 16;
const MAX_PEERS = 4_096;

const OsdUuidSchema = z.uuid();
const CountSchema = z.number().int().min(0);

export const CephDaemonNameSchema = z
  .string()
  .regex(/^((mon|mgr)\.[\w.-]{1,63}|osd\.(0|[1-9]\d{0,5}))$/, 'the daemon must be osd.NUMBER, mon.HOST or mgr.HOST');

const OsdSchema = z.object({
  id: CountSchema,
  uuid: OsdUuidSchema,
  /** Null for an OSD that Quorate has not created. */
  host: HostTextSchema.nullable(),
  diskId: HostTextSchema.nullable(),
  /** The IPv4 address at which the OSD last listened. Null if it has never run. */
  address: z.ipv4().nullable(),
  /** False until the OSD has run once. Such an OSD has no data. */
  hasStarted: z.boolean(),
  isUp: z.boolean(),
  /** False once Ceph has given up waiting for the OSD, and copies its data to other OSDs. */
  isIn: z.boolean(),
  /** True from `startRemoval` until `finishRemoval` or `cancelRemoval`. */
  isRemoving: z.boolean(),
  sizeBytes: z.number(),
  /** Null if the OSD is down, or if no manager runs. */
  usedBytes: z.number().nullable(),
  /** The mean time of the disk's commits in the last seconds, or 0 if it had none. Null like `usedBytes`. */
  latencyMs: z.number().nullable().default(null),
  /** Such as "18.2.7". Null if the OSD has never run. */
  version: HostTextSchema.nullable(),
});
export type Osd = z.infer<typeof OsdSchema>;

/**
 * What Quorate has taken out of service. The OSDs at both ends of a `link` serve no clients, and those of a `host` and the
 * OSD of a `disk` are kept down. `sinceMs` is in Unix milliseconds.
 */
export const BypassSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('link'), hosts: z.tuple([HostTextSchema, HostTextSchema]), sinceMs: z.number() }),
  z.object({ kind: z.literal('host'), host: HostTextSchema, sinceMs: z.number() }),
  z.object({ kind: z.literal('disk'), osd: CountSchema, sinceMs: z.number() }),
]);
export type Bypass = z.infer<typeof BypassSchema>;

/** What Ceph's monitors and its manager report. */
export const CephStateSchema = z.object({
  fsid: z.uuid(),
  /** A monitor has the name of its host. */
  monitors: z.array(z.object({ name: HostTextSchema, address: z.ipv4(), isInQuorum: z.boolean() })).max(MAX_MONITORS),
  osds: z.array(OsdSchema).max(MAX_OSDS),
  /** The hosts whose OSDs Ceph keeps waiting for while they are down (`noout`). */
  maintenanceHosts: z.array(HostTextSchema).max(MAX_OSDS),
  bypass: BypassSchema.nullable(),
  /** False for a cluster with the settings of an earlier version, until the change `tune`. */
  isTuned: z.boolean(),
  /** Null until `createPool` has finished. `storedBytes` counts one copy, and is null if no manager runs. */
  pool: z
    .object({ copies: CountSchema, minCopies: CountSchema, isFull: z.boolean(), storedBytes: z.number().nullable() })
    .nullable(),
  /** Null if no manager runs, because Ceph's figures are then outdated. A placement group can be in several counts. */
  data: z
    .object({
      placementGroups: CountSchema,
      /** These have all copies where they belong. */
      clean: CountSchema,
      /** These have fewer copies than they should. */
      degraded: CountSchema,
      /** These cannot be read or written. */
      inactive: CountSchema,
      /** No OSD has recently reported these. That is normal for some seconds after a manager has started. */
      unknown: CountSchema,
      /** Ceph is copying these, or is about to. */
      recovering: CountSchema,
      /** The copies of all objects, and those that are missing or on the wrong disk. */
      objectCopies: CountSchema,
      pendingCopies: CountSchema,
      recoveredPerSecond: z.number(),
    })
    .nullable(),
  /** The used shares of an OSD, from 0 to 1, at which Ceph warns, stops copying data to it, and stops all writes. */
  ratios: z.object({ nearFull: z.number(), backfillFull: z.number(), full: z.number() }),
  /** Ceph's own health checks, such as `MON_CLOCK_SKEW`. */
  checks: z.array(z.object({ code: HostTextSchema, isError: z.boolean(), message: HostTextSchema })).max(128),
});
export type CephState = z.infer<typeof CephStateSchema>;

/** The list of monitors in a monitor's database, in the order of their ranks. */
export const MonitorMapSchema = z.strictObject({
  epoch: CountSchema.max(1_000_000),
  monitors: z
    .array(z.strictObject({ name: MemberNameSchema, address: z.ipv4() }))
    .min(1)
    .max(MAX_MONITORS),
});
export type MonitorMap = z.infer<typeof MonitorMapSchema>;

/** With `started`, the daemons may be stopped or have old addresses. With `injected`, a quorum has yet to confirm them. */
export const MoveStateSchema = z.enum(['started', 'injected']);

/** A host's part in the cluster, from its own files. */
export const CephMembershipSchema = z.object({
  fsid: z.uuid(),
  address: z.ipv4(),
  /** The addresses at which the host looks for the monitors. */
  monitors: z.array(z.ipv4()).max(MAX_MONITORS).optional(),
  /** Present while the host needs a call of `moveCeph`. */
  move: MoveStateSchema.optional(),
  hasMonitor: z.boolean(),
  /** True if the creation of the monitor was interrupted, so that it can lack its manager. */
  isMonitorIncomplete: z.boolean().optional(),
  /** `isComplete` is false if the creation was interrupted. */
  osds: z.array(z.object({ uuid: OsdUuidSchema, diskId: HostTextSchema, isComplete: z.boolean() })).max(MAX_OSDS),
  /** The memory that the host's Ceph daemons can need. */
  reservedMemoryBytes: z.number(),
});
export type CephMembership = z.infer<typeof CephMembershipSchema>;

export const CephPreflightSchema = z.object({
  /** Why the host cannot run Ceph, or null. */
  problem: HostTextSchema.nullable(),
  membership: CephMembershipSchema.nullable(),
  isInstalled: z.boolean(),
  /** The installed version, or else the version that apt would install. Null if apt knows none. */
  version: HostTextSchema.nullable(),
  memoryBytes: z.number(),
  /** The host's clock directly before the response. */
  nowMs: z.number(),
  /** Null if the host cannot determine whether a time service sets its clock. */
  isClockSynchronized: z.boolean().nullable(),
  /** The 99th percentile of a synchronous write to the file system of the monitor. */
  syncLatencyMs: z.number(),
  /** The free space in that file system. */
  freeBytes: z.number(),
  /** `speedMbps` is that of the slowest NIC below the interface, and null if it is unknown. */
  addresses: z
    .array(z.object({ address: z.ipv4(), prefixLength: CountSchema, speedMbps: z.number().nullable() }))
    .max(256),
});
export type CephPreflight = z.infer<typeof CephPreflightSchema>;

/** Every call names its cluster. A host that belongs to another cluster throws `CONFLICT`, and one without throws `NOT_FOUND`. */
const ClusterSchema = z.strictObject({ fsid: z.uuid() });
/** The addresses of the cluster's nodes. Only they can reach Ceph's ports. */
const PeersSchema = z.array(z.ipv4()).max(MAX_PEERS);
const MonitorsSchema = z.array(z.ipv4()).min(1).max(MAX_MONITORS);
const NewMemberSchema = ClusterSchema.extend({ name: MemberNameSchema, address: z.ipv4(), peers: PeersSchema });
const AdminKeySchema = z.object({ adminKey: CephConnectionSchema.shape.secret });
const DoneSchema = z.object({});
const PoolUserSchema = z.string().regex(POOL_USER_PATTERN);

const CephChangeSchema = z.discriminatedUnion('kind', [
  /** Creates the pool. Later calls raise the number of placement groups to match the OSDs. */
  z.strictObject({ kind: z.literal('createPool') }),
  /** Lets Ceph move the data off an OSD. The OSD keeps serving until then. */
  z.strictObject({ kind: z.literal('startRemoval'), uuid: OsdUuidSchema }),
  z.strictObject({ kind: z.literal('cancelRemoval'), uuid: OsdUuidSchema }),
  /** Deletes an OSD that is being removed. It is not applied until Ceph confirms that no data needs the OSD. */
  z.strictObject({ kind: z.literal('finishRemoval'), uuid: OsdUuidSchema }),
  /** It is not applied if the other monitors would have no quorum. */
  z.strictObject({ kind: z.literal('removeMonitor'), name: MemberNameSchema }),
  /** Deletes a user of the pool. Its open connections keep their access. */
  z.strictObject({ kind: z.literal('removeUser'), user: PoolUserSchema }),
  z.strictObject({ kind: z.literal('setMaintenance'), host: MemberNameSchema, isOn: z.boolean() }),
  /** Ends the current bypass, and starts this one. It is not applied if data would become unavailable. */
  z.strictObject({ kind: z.literal('setBypass'), bypass: BypassSchema.nullable() }),
  /** Sets the timers, and the strategy with which the monitors keep a leader although a link is broken. */
  z.strictObject({ kind: z.literal('tune') }),
  /** Makes aes256k the type of new keys and of the tickets. All daemons must have their new keys. */
  z.strictObject({ kind: z.literal('useSecureKeys') }),
  /** Raises the three ratios, so that a full pool accepts writes again, or restores their defaults. */
  z.strictObject({ kind: z.literal('setReserve'), isReleased: z.boolean() }),
]);
export type CephChange = z.infer<typeof CephChangeSchema>;

/** The ratios of `CephState`. The defaults are Ceph's. */
export const DEFAULT_RATIOS = { nearFull: 0.85, backfillFull: 0.9, full: 0.95 };
export const RELEASED_RATIOS = { nearFull: 0.85, backfillFull: 0.92, full: 0.97 };

const READ_TIMEOUT_MS = 20_000;
const TIMEOUT_MS = 240_000;

/** A call that needs Ceph's monitors throws `STORAGE_UNAVAILABLE` if they have no quorum. */
export const cephCalls = {
  /** Changes nothing. The packages are installed with the action `install-ceph` of `runUpdate`. */
  preflightCeph: hostCall(z.strictObject({}), CephPreflightSchema, 60_000),
  /** Needs no monitor, and is cheap. */
  readCephMembership: hostCall(z.strictObject({}), z.object({ membership: CephMembershipSchema.nullable() })),
  /** Creates a cluster with one monitor and one manager, on this host. */
  createCeph: hostCall(NewMemberSchema, DoneSchema, TIMEOUT_MS),
  /** Returns the key that `joinCeph` needs. A replica passes it on, and never stores or logs it. */
  readCephAdminKey: hostCall(ClusterSchema, AdminKeySchema),
  /** Configures the host for an existing cluster. It starts no daemon. */
  joinCeph: hostCall(
    NewMemberSchema.extend({ ...AdminKeySchema.shape, monitors: MonitorsSchema }),
    DoneSchema,
    TIMEOUT_MS,
  ),
  /**
   * Admits the peers to Ceph's ports, and stores the monitors' addresses unless they are absent. The ports stay open for
   * a former peer until it has disconnected, unless it is `revoked`. The call needs no monitor, and is cheap if nothing
   * has changed.
   */
  configureCeph: hostCall(
    ClusterSchema.extend({ peers: PeersSchema, monitors: MonitorsSchema.optional(), revoked: PeersSchema.optional() }),
    DoneSchema,
    45_000,
  ),
  /** Briefly stops the monitor to read its map, which is null without a monitor. Throws `CONFLICT` if a quorum exists. */
  readCephMonitorMap: hostCall(ClusterSchema, z.object({ map: MonitorMapSchema.nullable() }), TIMEOUT_MS),
  /**
   * Restarts the daemons with the host's `address` and the `monitors`, and adds the peers. The monitor gets `map`, or else
   * the map of the quorum. Throws `CONFLICT` if the host still has its old address, or if `map` is outdated.
   */
  moveCeph: hostCall(
    ClusterSchema.extend({
      address: z.ipv4(),
      peers: PeersSchema,
      monitors: MonitorsSchema,
      map: MonitorMapSchema.optional(),
    }),
    DoneSchema,
    TIMEOUT_MS,
  ),
  /** Starts a monitor and a manager, and waits until the monitor is in the quorum. */
  addCephMonitor: hostCall(ClusterSchema, DoneSchema, TIMEOUT_MS),
  /**
   * Erases a disk, starts an OSD on it, and waits until the OSD is up. A repeated call resumes, and erases nothing that
   * has become an OSD. Throws the errors of `createDiskPool`.
   */
  createOsd: hostCall(
    ClusterSchema.extend({ disk: DiskSelectionSchema, ...RESERVED_FIELD }),
    z.object({ id: CountSchema, uuid: OsdUuidSchema }),
    TIMEOUT_MS,
  ),
  /**
   * Stops and deletes the host's daemons that Ceph no longer lists. It erases no disk. With `mayLeave`, a host that has
   * no daemon left also deletes its key and its configuration.
   */
  cleanUpCeph: hostCall(ClusterSchema.extend({ mayLeave: z.boolean() }), DoneSchema, TIMEOUT_MS),
  /**
   * Deletes the monitor, the key and the configuration of a set-up that starts again. Throws `CONFLICT` if the host has
   * an OSD, or if it has a monitor and a quorum exists.
   */
  abandonCeph: hostCall(ClusterSchema, DoneSchema, TIMEOUT_MS),
  readCeph: hostCall(ClusterSchema, CephStateSchema, READ_TIMEOUT_MS),
  changeCeph: hostCall(
    ClusterSchema.extend({ change: CephChangeSchema }),
    z.object({ isApplied: z.boolean() }),
    TIMEOUT_MS,
  ),
  /** Asks Ceph whether all data stays available without the OSDs of a host (`osd ok-to-stop`). */
  checkCephStop: hostCall(
    ClusterSchema.extend({ host: MemberNameSchema }),
    z.object({ isSafe: z.boolean() }),
    READ_TIMEOUT_MS,
  ),
  /**
   * Kills a daemon of the host, which then starts again, and waits briefly until Ceph has noticed that. The caller must
   * check that the storage can do without the daemon.
   */
  restartCephDaemon: hostCall(ClusterSchema.extend({ daemon: CephDaemonNameSchema }), DoneSchema, 45_000),
  /** Gives a daemon a key of the type aes256k, and restarts it like `restartCephDaemon`. Throws `UNSUPPORTED`. */
  rotateCephKey: hostCall(ClusterSchema.extend({ daemon: CephDaemonNameSchema }), DoneSchema, TIMEOUT_MS),
  /** Returns the frozen daemons that the host has restarted since the previous call. */
  takeCephRestarts: hostCall(ClusterSchema, z.object({ daemons: z.array(CephDaemonNameSchema).max(MAX_OSDS) })),
  /**
   * Measures one write of an OSD on this host, also if the OSD is kept down. The write is given up after a few seconds.
   * `latencyMs` is null if the daemon does not run.
   */
  probeOsd: hostCall(
    ClusterSchema.extend({ uuid: OsdUuidSchema }),
    z.object({ latencyMs: z.number().nullable() }),
    READ_TIMEOUT_MS,
  ),
  /** Returns the settings of a user that may access only the pool, and creates it if needed. */
  readCephConnection: hostCall(ClusterSchema.extend({ user: PoolUserSchema }), CephConnectionSchema, READ_TIMEOUT_MS),
  /** Returns the users that `readCephConnection` has created. A replica never logs their keys. */
  listCephUsers: hostCall(
    ClusterSchema,
    z.object({ users: z.array(z.object({ user: PoolUserSchema, secret: CephConnectionSchema.shape.secret })) }),
    READ_TIMEOUT_MS,
  ),
};
export type CephCallInput<Name extends keyof typeof cephCalls> = z.output<(typeof cephCalls)[Name]['input']>;
