/** Virtual machines as the API, the command line and the page see them. Every change is a job: its answer names it. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ComputeNameSchema, ForwardSchema, VmSampleSchema, VmSnapshotSchema, VmStateSchema } from '../compute/vm';
import { DurationSchema } from '../config/duration';
import { JobErrorSchema, JobIdSchema } from './jobs';
import { SearchSchema } from './search';

const MIB = 2 ** 20;
const inMib = (leastMib: number, mostMib: number) =>
  z
    .number()
    .int()
    .min(leastMib * MIB, `must be at least ${leastMib} MiB, specified in bytes`)
    .max(mostMib * MIB)
    .multipleOf(MIB, 'must be a multiple of 1 MiB, specified in bytes');
const Cpus = z.number().int().min(1).max(255);
const MemoryBytes = inMib(16, 4 * 2 ** 20);
const DiskBytes = inMib(1, 64 * 2 ** 20);
const ImageName = z.string().min(1).max(100);
const StartOrder = z.number().int().min(0).max(1_000);

export const VmSchema = z.object({
  id: z.string(),
  name: z.string(),
  node: z.string(),
  /** As its node says now. */
  state: VmStateSchema,
  since: z.string().nullable(),
  detail: z.string().nullable(),
  pid: z.number().int().nullable(),
  isRestartNeeded: z.boolean(),
  cpus: z.number().int(),
  memoryBytes: z.number(),
  disks: z.array(
    z.object({ pool: z.string(), volume: z.string(), sizeBytes: z.number(), image: z.string().nullable() }),
  ),
  iso: z.string().nullable(),
  nics: z.array(
    z.object({
      network: z.string(),
      mac: z.string(),
      address: z.string().nullable(),
      forwards: z.array(ForwardSchema),
    }),
  ),
  ha: z.boolean(),
  startOrder: z.number().int(),
  snapshots: z.array(VmSnapshotSchema),
  /** The job that works on it now; until that is over only a stop by force is taken. */
  task: z.object({ jobId: z.string(), kind: z.string() }).nullable(),
  /** The last job, if it failed. */
  failure: JobErrorSchema.extend({ jobId: z.string(), kind: z.string() }).nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type Vm = z.infer<typeof VmSchema>;

export const ListVmsInputSchema = z.object({
  node: MemberNameSchema.optional(),
  search: SearchSchema,
  limit: z.number().int().min(1).max(200).default(100),
  cursor: ComputeNameSchema.optional().describe('The `nextCursor` value from the previous page.'),
});
export type ListVmsInput = z.output<typeof ListVmsInputSchema>;
const Amounts = z.object({ vms: z.number(), cpus: z.number(), memoryBytes: z.number(), diskBytes: z.number() });
/** `quota`: 0 is no limit. */
export const ListVmsOutputSchema = z.object({
  vms: z.array(VmSchema),
  total: z.number(),
  nextCursor: z.string().nullable(),
  used: Amounts,
  quota: Amounts,
});
export type ListVmsOutput = z.infer<typeof ListVmsOutputSchema>;

export const NamedVmSchema = z.object({ name: ComputeNameSchema });
/** 202: recorded, and its job will run. */
export const VmTaskSchema = z.object({ name: z.string(), node: z.string(), jobId: JobIdSchema });
export type VmTask = z.infer<typeof VmTaskSchema>;

export const NicWishSchema = z.strictObject({
  network: ComputeNameSchema,
  address: z.ipv4().optional().describe('Static IP address. Default: the next free address in the network.'),
  forwards: z
    .array(ForwardSchema.strict())
    .max(32)
    .default([])
    .describe('Ports to forward from the node to the VM. Only for NAT networks.'),
});
export type NicWish = z.output<typeof NicWishSchema>;
const Nics = z.array(NicWishSchema).max(8);

/**
 * One line of authorized_keys: optional options, the key type, the key, and an optional comment. Options contain spaces
 * only inside double quotes. Source: sshd(8), "AUTHORIZED_KEYS FILE FORMAT".
 */
const AUTHORIZED_KEY =
  /^([A-Za-z]([^\s"]|"([^"\\\r\n]|\\.)*")*[ \t]+)?(ssh|ecdsa|sk)-[\w@.-]+[ \t]+[A-Za-z0-9+/=]+([ \t][^\r\n]*)?$/;

export const CloudInitSchema = z.strictObject({
  user: z
    .string()
    .regex(/^[a-z_][a-z0-9_-]{0,31}$/, 'must be a username of 1 to 32 lowercase letters, digits, "_" or "-"'),
  password: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .meta({
      secret: true,
      description: 'Password for signing in on the console. Only its hash is passed to the guest.',
    }),
  sshKeys: z
    .array(z.string().max(4_096).regex(AUTHORIZED_KEY, 'must be a single SSH public key in authorized_keys format'))
    .max(16)
    .default([]),
});
export type CloudInit = z.output<typeof CloudInitSchema>;

export const CreateVmInputSchema = z.object({
  name: ComputeNameSchema,
  cpus: Cpus.default(1),
  memoryBytes: MemoryBytes.default(256 * MIB),
  image: ImageName.optional().describe('Image to create the disk from. If omitted, the disk is empty.'),
  iso: ImageName.optional().describe('ISO image to attach to the CD-ROM drive.'),
  diskBytes: DiskBytes.optional().describe(
    'Disk size in bytes. Default: the size of the image, or 1 GiB without an image.',
  ),
  cloudInit: CloudInitSchema.optional(),
  nics: Nics.optional().describe('NICs of the VM. Default: one NIC on the `default` network.'),
  node: MemberNameSchema.optional().describe(
    'Target node. Default: the node with the smallest share of its memory allocated.',
  ),
  spread: z
    .array(ComputeNameSchema)
    .max(32)
    .default([])
    .describe('Names of VMs that should not run on the same node as this VM (anti-affinity).'),
  pool: ComputeNameSchema.optional().describe(
    'Storage pool for the disk. Default: `local`. For an HA VM, the default is the shared pool with the most free space.',
  ),
  ha: z
    .boolean()
    .default(false)
    .describe(
      'Enable high availability (HA), which restarts the VM on another node if its node fails. Requires a shared storage pool.',
    ),
  startOrder: StartOrder.default(100).describe('Start order. VMs with lower values start first and stop last.'),
  start: z.boolean().default(true),
});
export type CreateVmInput = z.output<typeof CreateVmInputSchema>;

export const EditVmInputSchema = NamedVmSchema.extend({
  cpus: Cpus.optional(),
  memoryBytes: MemoryBytes.optional(),
  iso: ImageName.nullable()
    .optional()
    .describe('ISO image to attach to the CD-ROM drive. Use null to eject the current image.'),
  nics: Nics.optional().describe(
    'The complete new list of NICs. A NIC that stays on the same network keeps its MAC and IP address.',
  ),
  ha: z.boolean().optional().describe('Enable or disable high availability (HA). The VM must be stopped.'),
  startOrder: StartOrder.optional(),
});
export type EditVmInput = z.output<typeof EditVmInputSchema>;

export const StopVmInputSchema = NamedVmSchema.extend({
  wait: DurationSchema.optional().describe(
    'How long to wait for the guest to shut down after the ACPI signal. Default: 2m, or no wait with `force`.',
  ),
  force: z.boolean().default(false).describe('Power off the VM if it is still running after `wait`.'),
});
export type StopVmInput = z.output<typeof StopVmInputSchema>;

export const RebootVmInputSchema = NamedVmSchema.extend({
  wait: DurationSchema.refine((ms) => ms > 0, 'must be greater than 0')
    .optional()
    .describe(
      'How long to wait for the guest to shut down. If this time expires, the job fails and the VM keeps running. Default: 2m.',
    ),
});
export type RebootVmInput = z.output<typeof RebootVmInputSchema>;

export const GrowVmInputSchema = NamedVmSchema.extend({
  disk: z.number().int().min(0).default(0),
  sizeBytes: DiskBytes,
});
export type GrowVmInput = z.output<typeof GrowVmInputSchema>;
export const VmSnapshotInputSchema = NamedVmSchema.extend({ snapshot: ComputeNameSchema });
export type VmSnapshotInput = z.output<typeof VmSnapshotInputSchema>;
export const CloneVmInputSchema = NamedVmSchema.extend({
  as: ComputeNameSchema.describe('Name of the new VM.'),
  start: z.boolean().default(false),
});
export type CloneVmInput = z.output<typeof CloneVmInputSchema>;
export const MoveVmInputSchema = NamedVmSchema.extend({
  node: MemberNameSchema.optional().describe(
    'Target node. Default: the node with the smallest share of its memory allocated.',
  ),
  pool: ComputeNameSchema.optional().describe(
    'Target storage pool. Default: the current pool. The disks are copied unless they stay in the same shared pool.',
  ),
});
export type MoveVmInput = z.output<typeof MoveVmInputSchema>;
export const DeleteVmInputSchema = NamedVmSchema.extend({
  confirm: z
    .string()
    .max(64)
    .optional()
    .describe("The VM name, as confirmation. The VM's disks and snapshots are also deleted."),
});
export type DeleteVmInput = z.output<typeof DeleteVmInputSchema>;

export const VmFiguresSchema = z.object({ samples: z.array(VmSampleSchema) });
export const VmConsoleLogSchema = z.object({ text: z.string() });
