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
    .min(leastMib * MIB, `must be at least ${leastMib} MiB, in bytes`)
    .max(mostMib * MIB)
    .multipleOf(MIB, 'must be whole MiB, in bytes');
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
  disks: z.array(z.object({ pool: z.string(), volume: z.string(), sizeBytes: z.number(), image: z.string().nullable() })),
  iso: z.string().nullable(),
  nics: z.array(z.object({ network: z.string(), mac: z.string(), address: z.string().nullable(), forwards: z.array(ForwardSchema) })),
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
  cursor: ComputeNameSchema.optional().describe('`nextCursor` of the page before.'),
});
export type ListVmsInput = z.output<typeof ListVmsInputSchema>;
const Amounts = z.object({ vms: z.number(), cpus: z.number(), memoryBytes: z.number(), diskBytes: z.number() });
/** `quota`: 0 is no limit. */
export const ListVmsOutputSchema = z.object({ vms: z.array(VmSchema), total: z.number(), nextCursor: z.string().nullable(), used: Amounts, quota: Amounts });
export type ListVmsOutput = z.infer<typeof ListVmsOutputSchema>;

export const NamedVmSchema = z.object({ name: ComputeNameSchema });
/** 202: recorded, and its job will run. */
export const VmTaskSchema = z.object({ name: z.string(), node: z.string(), jobId: JobIdSchema });
export type VmTask = z.infer<typeof VmTaskSchema>;

export const NicWishSchema = z.strictObject({
  network: ComputeNameSchema,
  address: z.ipv4().optional().describe('Instead of the next free one.'),
  forwards: z.array(ForwardSchema.strict()).max(32).default([]).describe('Ports of its node that lead to it; of a nat network.'),
});
export type NicWish = z.output<typeof NicWishSchema>;
const Nics = z.array(NicWishSchema).max(8);

/**
 * One line of authorized_keys: optional options, the key type, the key, and an optional comment. Options contain spaces
 * only inside double quotes. Source: sshd(8), "AUTHORIZED_KEYS FILE FORMAT".
 */
const AUTHORIZED_KEY = /^([A-Za-z]([^\s"]|"([^"\\\r\n]|\\.)*")*[ \t]+)?(ssh|ecdsa|sk)-[\w@.-]+[ \t]+[A-Za-z0-9+/=]+([ \t][^\r\n]*)?$/;

export const CloudInitSchema = z.strictObject({
  user: z.string().regex(/^[a-z_][a-z0-9_-]{0,31}$/, 'a user is 1 to 32 lower-case letters, digits, "_" or "-"'),
  password: z.string().min(1).max(128).optional().meta({ secret: true, description: 'For the console. The guest is given its hash.' }),
  sshKeys: z.array(z.string().max(4_096).regex(AUTHORIZED_KEY, 'must be one public key, as in authorized_keys')).max(16).default([]),
});
export type CloudInit = z.output<typeof CloudInitSchema>;

export const CreateVmInputSchema = z.object({
  name: ComputeNameSchema,
  cpus: Cpus.default(1),
  memoryBytes: MemoryBytes.default(256 * MIB),
  image: ImageName.optional().describe('Its disk begins as this image; without one it is empty.'),
  iso: ImageName.optional().describe('An image that lies in its CD drive.'),
  diskBytes: DiskBytes.optional().describe('Default: as large as the image, or 1 GiB.'),
  cloudInit: CloudInitSchema.optional(),
  nics: Nics.optional().describe('Default: one, in the network `default`.'),
  node: MemberNameSchema.optional().describe('Default: placed by free capacity.'),
  spread: z.array(ComputeNameSchema).max(32).default([]).describe('Machines that it should not share a node with.'),
  pool: ComputeNameSchema.optional().describe('Default: `local`; with ha the shared pool that has most room.'),
  ha: z.boolean().default(false).describe('Runs elsewhere when its node is lost. Takes a shared pool.'),
  startOrder: StartOrder.default(100).describe('Lower ones start first and stop last.'),
  start: z.boolean().default(true),
});
export type CreateVmInput = z.output<typeof CreateVmInputSchema>;

export const EditVmInputSchema = NamedVmSchema.extend({
  cpus: Cpus.optional(),
  memoryBytes: MemoryBytes.optional(),
  iso: ImageName.nullable().optional().describe('Null takes it out.'),
  nics: Nics.optional().describe('All of them; one that stays in its network keeps MAC and address.'),
  ha: z.boolean().optional().describe('Only while it is stopped.'),
  startOrder: StartOrder.optional(),
});
export type EditVmInput = z.output<typeof EditVmInputSchema>;

export const StopVmInputSchema = NamedVmSchema.extend({
  wait: DurationSchema.optional().describe('How long the guest has after the power button. Default: 2m, with force none.'),
  force: z.boolean().default(false).describe('End it when that time is over, as if its plug were pulled.'),
});
export type StopVmInput = z.output<typeof StopVmInputSchema>;

export const RebootVmInputSchema = NamedVmSchema.extend({
  wait: DurationSchema.refine((ms) => ms > 0, 'must be greater than 0')
    .optional()
    .describe('How long to wait for the guest to shut down. If this time expires, the job fails and the VM keeps running. Default: 2m.'),
});
export type RebootVmInput = z.output<typeof RebootVmInputSchema>;

export const GrowVmInputSchema = NamedVmSchema.extend({ disk: z.number().int().min(0).default(0), sizeBytes: DiskBytes });
export type GrowVmInput = z.output<typeof GrowVmInputSchema>;
export const VmSnapshotInputSchema = NamedVmSchema.extend({ snapshot: ComputeNameSchema });
export type VmSnapshotInput = z.output<typeof VmSnapshotInputSchema>;
export const CloneVmInputSchema = NamedVmSchema.extend({ as: ComputeNameSchema.describe('Name of the new machine.'), start: z.boolean().default(false) });
export type CloneVmInput = z.output<typeof CloneVmInputSchema>;
export const MoveVmInputSchema = NamedVmSchema.extend({
  node: MemberNameSchema.optional().describe('Default: placed by free capacity.'),
  pool: ComputeNameSchema.optional().describe('Default: the one it is in. Disks are copied unless that is shared.'),
});
export type MoveVmInput = z.output<typeof MoveVmInputSchema>;
export const DeleteVmInputSchema = NamedVmSchema.extend({
  confirm: z.string().max(64).optional().describe('Its name once more: its disks and snapshots go with it.'),
});
export type DeleteVmInput = z.output<typeof DeleteVmInputSchema>;

export const VmFiguresSchema = z.object({ samples: z.array(VmSampleSchema) });
export const VmConsoleLogSchema = z.object({ text: z.string() });
