/** A virtual machine: what it is made of, as the cluster records it and as its node keeps it, and what its process can be doing. */
import { z } from 'zod';

/** Of machines, pools, networks and snapshots: good as a host name, and in the name of a file. */
export const ComputeNameSchema = z
  .string()
  .regex(
    /^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$/,
    'the name must be 1 to 40 lowercase letters, digits or "-", must start with a letter and must not end with "-"',
  );
/** Never used twice; nodes know a machine by it, and it is the UUID that the guest sees. */
export const VmIdSchema = z.string().regex(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
export const VolumeNameSchema = z.string().regex(/^\w[\w.+@-]{0,127}$/, 'must be a valid volume name');

/** A node tells its specs, and one may be recorded as it is told: so all of it is bounded. */
const Words = z.string().max(256);

/** All that a node needs to find a pool. `path` null: the directory that each node has for it below its data. */
export const PoolPlaceSchema = z.object({
  name: ComputeNameSchema,
  type: z.literal('dir'),
  path: z.string().max(1_024).nullable(),
});
export type PoolPlace = z.infer<typeof PoolPlaceSchema>;

/** The format is always stated: one that is guessed from the content is the guest's to choose. */
export const VolumeSchema = z.object({
  pool: PoolPlaceSchema,
  name: VolumeNameSchema,
  format: z.enum(['qcow2', 'raw']),
});
export type Volume = z.infer<typeof VolumeSchema>;

/** `image`: what it began as, and still reads from; null: it stands alone. */
export const VmDiskSchema = z.object({
  volume: VolumeSchema,
  sizeBytes: z.number().int().positive(),
  image: Words.nullable(),
});
export type VmDisk = z.infer<typeof VmDiskSchema>;

const PortSchema = z.number().int().min(1).max(65_535);
export const ForwardSchema = z.object({
  protocol: z.enum(['tcp', 'udp']).default('tcp'),
  hostPort: PortSchema,
  guestPort: PortSchema,
});
export type Forward = z.infer<typeof ForwardSchema>;

/** All that a node needs to connect a machine. `cidr` null: somebody else gives out the addresses. */
export const NetworkPlaceSchema = z.object({
  name: ComputeNameSchema,
  type: z.enum(['nat', 'bridge']),
  bridge: z
    .string()
    .regex(/^[\w.-]{1,15}$/)
    .nullable(),
  cidr: z.cidrv4().nullable(),
  gateway: z.ipv4().nullable(),
  /** Name servers, of a bridge that has a `cidr`. */
  dns: z.array(z.ipv4()).max(8).optional(),
});
export type NetworkPlace = z.infer<typeof NetworkPlaceSchema>;

export const VmNicSchema = z.object({
  network: NetworkPlaceSchema,
  mac: z.string().regex(/^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/),
  address: z.ipv4().nullable(),
  forwards: z.array(ForwardSchema).max(32),
});
export type VmNic = z.infer<typeof VmNicSchema>;

/** The exact version of an emulated board, as "pc-i440fx-7.2". */
export const BoardSchema = z.string().regex(/^[\w.-]{1,64}$/);
export const VmSnapshotSchema = z.object({
  name: ComputeNameSchema,
  createdAt: Words,
  hasMemory: z.boolean(),
  /** The hardware that the saved memory requires. `hardware` is the result of `encodeHardware`. */
  fits: z.object({ hardware: z.string().max(256), board: BoardSchema }).optional(),
  /** The NICs that the guest in the saved memory has configured. 0.3.2 did not record them. */
  nics: z
    .array(VmNicSchema.pick({ mac: true, address: true }))
    .max(8)
    .optional(),
});
export type VmSnapshot = z.infer<typeof VmSnapshotSchema>;

/** Its node keeps a copy: from that it starts after a power cut without asking anybody, and gets a record again after a restore. Holds no secret. */
export const VmSpecSchema = z.object({
  id: VmIdSchema,
  name: ComputeNameSchema,
  cpus: z.number().int().positive(),
  memoryBytes: z.number().int().positive(),
  /** It boots from the first, and from the ISO while that has nothing to boot. */
  disks: z.array(VmDiskSchema).max(16),
  iso: z.object({ image: Words, volume: VolumeSchema }).nullable(),
  /** The cloud-init seed. The node rewrites it before a start if the NICs have changed. */
  seed: VolumeSchema.nullable(),
  nics: z.array(VmNicSchema).max(8),
  /** Runs only under a claim, and elsewhere when its node is lost. */
  ha: z.boolean(),
  /** Lower ones start first and stop last. */
  startOrder: z.number().int(),
  snapshots: z.array(VmSnapshotSchema).max(64),
  createdAt: Words,
  createdBy: Words,
});
export type VmSpec = z.infer<typeof VmSpecSchema>;

/** Those that belong to the machine alone, and go with it. */
export const ownVolumesOf = ({ disks, seed }: Pick<VmSpec, 'disks' | 'seed'>): readonly Volume[] => [
  ...disks.map(({ volume }) => volume),
  ...(seed === null ? [] : [seed]),
];

/** The part of each NIC that a running guest holds in its memory. A NIC that changes its network gets a new MAC. */
export const nicAddressesOf = (nics: readonly VmNic[]): NonNullable<VmSnapshot['nics']> =>
  nics.map(({ mac, address }) => ({ mac, address }));

/** Whether one of them is that volume, by pool and name. */
export const isAmong = (volumes: readonly Volume[], { pool, name }: Volume): boolean =>
  volumes.some((one) => one.pool.name === pool.name && one.name === name);

/**
 * What a node sees. Without a process: `stopped` (it was ended, or never began), `powered-off` (by the guest itself), `crashed` (the process died). With one:
 * `starting`, `running`, `paused`, `out-of-space` and `io-error` (QEMU holds the guest, nothing is lost), `panicked`, `migrating`, `unresponsive` (QEMU does not answer).
 */
export const PROCESS_STATES = [
  'stopped',
  'powered-off',
  'crashed',
  'starting',
  'running',
  'paused',
  'out-of-space',
  'io-error',
  'panicked',
  'migrating',
  'unresponsive',
] as const;
export type ProcessState = (typeof PROCESS_STATES)[number];
/** `unknown`: its node does not answer, or does not know it yet. */
export const VmStateSchema = z.enum([...PROCESS_STATES, 'unknown']);
export type VmState = z.infer<typeof VmStateSchema>;

/** Whether a process holds its disks. */
export const hasProcess = (state: ProcessState): boolean =>
  state !== 'stopped' && state !== 'powered-off' && state !== 'crashed';

/** Whether QEMU has paused the guest because a disk write failed. QEMU retries the write when the guest resumes. */
export const isPausedByDisk = (state: ProcessState): boolean => state === 'out-of-space' || state === 'io-error';

export const VmStatusSchema = z.object({
  id: VmIdSchema,
  state: z.enum(PROCESS_STATES),
  /** ISO 8601, by the clock of its node. */
  since: Words,
  pid: z.number().int().nullable(),
  /** Why, in words: the pool that is full, QEMU's last line. */
  detail: z.string().nullable(),
  /** It was changed since its process began: that takes a stop and a start. */
  isRestartNeeded: z.boolean(),
});
export type VmStatus = z.infer<typeof VmStatusSchema>;

/** Counters since the process began, but for `memoryBytes`, which is what it holds of its node's. */
export const VmSampleSchema = z.object({
  atMs: z.number(),
  cpuSeconds: z.number(),
  memoryBytes: z.number(),
  diskReadBytes: z.number(),
  diskWrittenBytes: z.number(),
  networkReceivedBytes: z.number(),
  networkSentBytes: z.number(),
});
export type VmSample = z.infer<typeof VmSampleSchema>;
