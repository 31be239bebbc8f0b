/**
 * API schemas for VMs, shared by the daemon, the CLI and the dashboard. A start, a stop and an edit change the VM's
 * spec, which the node then applies. Every other change runs as a job, and the response contains the job's ID.
 */

import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { MigrationReportSchema } from '../compute/migration-report';
import { MAX_SPREAD_VMS, PlacementRulesInputSchema, PlacementRulesSchema } from '../compute/placement-rules';
import {
  CloudInitSummarySchema,
  ComputeNameSchema,
  ForwardSchema,
  FullNameSchema,
  MAX_DISKS,
  MAX_NICS,
  NicModelSchema,
  RateLimitMbpsSchema,
  VlanSchema,
  VmSampleSchema,
  VmSnapshotSchema,
  VmStateSchema,
} from '../compute/vm';
import { VM_SETTING_FIELDS } from '../compute/vm-settings';
import { DurationSchema } from '../config/duration';
import { LabelSelectorSchema } from '../resources/label-selector';
import { ConditionSchema, DescriptionSchema, LabelsSchema } from '../resources/metadata';
import { CloudInitSchema } from './cloud-init';
import { JobErrorSchema, JobIdSchema } from './jobs';
import { SearchSchema } from './search';
import { DiskBytesSchema, DiskRequestSchema, VmDiskInfoSchema } from './vm-disks';
import { WarningsSchema } from './warnings';

const MIB = 2 ** 20;
const byteSizeSchema = (minMib: number, maxMib: number) =>
  z
    .number()
    .int()
    .min(minMib * MIB, `must be at least ${minMib} MiB, specified in bytes`)
    .max(maxMib * MIB)
    .multipleOf(MIB, 'must be a multiple of 1 MiB, specified in bytes');
const Cpus = z.number().int().min(1).max(255);
const MemoryBytes = byteSizeSchema(16, 4 * 2 ** 20);
const ImageName = z.string().min(1).max(100);
const Spread = z.array(FullNameSchema).max(MAX_SPREAD_VMS);

const VmUsageSchema = z.object({
  /** CPU usage as a percentage of all of the VM's vCPUs, from 0 to 100. Null until there are two samples. */
  cpuPercent: z.number().nullable(),
  /** The host memory that the VM's QEMU process uses. */
  memoryBytes: z.number(),
});

export const VmSchema = z.object({
  id: z.string(),
  name: z.string(),
  labels: z.record(z.string(), z.string()),
  description: z.string(),
  node: z.string(),
  /** The state that the VM's node last reported. */
  state: VmStateSchema,
  /** True if the VM's node is not responding. `state` is then the last known state. */
  isStale: z.boolean(),
  /**
   * When the node last reported a change, or null if it has not reported the VM. For a stale VM, this is when the node
   * was found to be not responding, which gives the age of the last known state.
   */
  reportedAt: z.string().nullable(),
  conditions: z.array(ConditionSchema),
  /** The latest usage sample. Null if the VM has no process or no recent sample is available. */
  usage: VmUsageSchema.nullable(),
  since: z.string().nullable(),
  detail: z.string().nullable(),
  pid: z.number().int().nullable(),
  isRestartNeeded: z.boolean(),
  /** True if the QEMU guest agent in the VM responds. */
  hasGuestAgent: z.boolean(),
  cpus: z.number().int(),
  memoryBytes: z.number().int(),
  disks: z.array(VmDiskInfoSchema),
  /** The detached disks. Absent if there are none. */
  unusedDisks: z.array(VmDiskInfoSchema).optional(),
  iso: z.string().nullable(),
  /** The image in the second CD drive. Absent if the drive is empty. */
  secondIso: z.string().optional(),
  /** Present while the VM runs from an ISO image that was given for one start. */
  bootIso: z.string().optional(),
  /** Absent if the VM has no seed or was restored from a backup. */
  cloudInit: CloudInitSummarySchema.omit({ changeId: true }).optional(),
  nics: z.array(
    z.object({
      network: z.string(),
      mac: z.string(),
      address: z.string().nullable(),
      /** Only NICs in overlay networks have `ipv6Address` and `dnsName`. */
      ipv6Address: z.string().optional(),
      dnsName: z.string().optional(),
      /** The addresses that the guest agent reports for this NIC. The guest can report any address. */
      guestAddresses: z.array(z.string()),
      forwards: z.array(ForwardSchema),
      slot: z.number().int(),
      model: NicModelSchema,
      /** The VLAN of the NIC or of its network. */
      vlan: z.number().int().optional(),
      rateLimitMbps: z.number().int().optional(),
      /** The filters of a NIC on a bridge. An overlay network always applies both. */
      securityGroups: z.boolean().optional(),
      antiSpoofing: z.boolean().optional(),
    }),
  ),
  /** The guest's default user. Absent if it is unknown. */
  loginUser: z.string().optional(),
  /** How to log in, or null if the VM has no forward to port 22 and no known address on a bridge. */
  ssh: z.object({ user: z.string().nullable(), host: z.string(), port: z.number(), command: z.string() }).nullable(),
  ha: z.boolean(),
  ...VM_SETTING_FIELDS,
  startOrder: z.number().int(),
  /** Absent if the VM has never had a placement rule. */
  placement: PlacementRulesSchema.optional(),
  /** Present if the VM violates a required placement rule on its node, with a sentence that says which rule. */
  placementProblem: z.string().optional(),
  lastMigration: MigrationReportSchema.optional(),
  snapshots: z.array(VmSnapshotSchema),
  /** The job that is currently operating on the VM. Until it finishes, only a forced stop is accepted. */
  task: z.object({ jobId: z.string(), kind: z.string() }).nullable(),
  /** The error of the VM's last job, or null if that job did not fail. */
  failure: JobErrorSchema.extend({ jobId: z.string(), kind: z.string() }).nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type Vm = z.infer<typeof VmSchema>;

export const ListVmsInputSchema = z.object({
  node: MemberNameSchema.optional(),
  selector: LabelSelectorSchema.optional().describe('Label selector, such as `app=web,tier!=db`.'),
  state: VmStateSchema.optional().describe('Return only VMs whose last reported state is this state.'),
  search: SearchSchema,
  limit: z.number().int().min(1).max(200).default(100),
  cursor: FullNameSchema.optional().describe('The `nextCursor` value from the previous page.'),
});
export type ListVmsInput = z.output<typeof ListVmsInputSchema>;
const ResourceTotalsSchema = z.object({
  vms: z.number(),
  cpus: z.number(),
  memoryBytes: z.number(),
  diskBytes: z.number(),
});
/** One page of VMs, with the cluster's resource usage. In `quota`, 0 means no limit. */
export const ListVmsOutputSchema = z.object({
  vms: z.array(VmSchema),
  total: z.number(),
  nextCursor: z.string().nullable(),
  used: ResourceTotalsSchema,
  quota: ResourceTotalsSchema,
});
export type ListVmsOutput = z.infer<typeof ListVmsOutputSchema>;

/** The stream cannot be resumed, so `lastEventId` is accepted and ignored. */
export const WatchVmsInputSchema = z.object({
  lastEventId: z.string().max(64).nullish(),
  name: FullNameSchema.optional().describe('Stream only the VM with this name. The VM does not need to exist.'),
  changesOnly: z
    .boolean()
    .optional()
    .describe('Omit idle VMs from the initial list. List the VMs that you need after each message with `isReset`.'),
});
/** One message of the VM stream. The stream first sends all VMs in batches, and then the changes. */
export const VmsMessageSchema = z.object({
  /** True in the first message of a stream. The client must discard the VMs that it received earlier. */
  isReset: z.boolean(),
  /** False while more batches of the initial list follow. */
  isSynced: z.boolean(),
  /** The VMs that were created or have changed. A new usage sample does not count as a change. */
  vms: z.array(VmSchema),
  /** The names of the VMs that were deleted. */
  deleted: z.array(z.string()),
});
export type VmsMessage = z.infer<typeof VmsMessageSchema>;

export const NamedVmSchema = z.object({ name: FullNameSchema });
/** The 202 response: the request was recorded, and the job will carry it out. */
export const VmTaskSchema = z.object({
  name: z.string(),
  node: z.string(),
  jobId: JobIdSchema,
  warnings: WarningsSchema,
});
export type VmTask = z.infer<typeof VmTaskSchema>;

/** The 202 response to a start, a stop or an edit: the spec was changed, and the VM's node will apply it. */
export const VmChangeSchema = z.object({
  name: z.string(),
  node: z.string(),
  /** The generation of the spec that contains the change. */
  generation: z.number().int(),
  /** The job that applies the change, or null if the change needs no job. */
  jobId: JobIdSchema.nullable(),
  warnings: WarningsSchema,
});
export type VmChange = z.infer<typeof VmChangeSchema>;

export const WaitForVmInputSchema = NamedVmSchema.extend({
  generation: z.number().int().min(1).describe('The `generation` from the response to a start, a stop or an edit.'),
  waitMs: z
    .number()
    .int()
    .min(0)
    .max(60_000)
    .default(20_000)
    .describe('How long to wait while the change is pending, in milliseconds.'),
});
export type WaitForVmInput = z.output<typeof WaitForVmInputSchema>;
/** The progress of a change. `superseded` means that a later change replaced it before its result was known. */
export const VmChangeProgressSchema = z.object({
  state: z.enum(['applied', 'pending', 'failed', 'superseded']),
  message: z.string(),
  /** The reason for the state `failed`, and null in all other states. */
  error: JobErrorSchema.nullable(),
});
export type VmChangeProgress = z.infer<typeof VmChangeProgressSchema>;

export const NicRequestSchema = z.strictObject({
  network: FullNameSchema,
  address: z.ipv4().optional().describe('Static IP address. Default: the next free address in the network.'),
  forwards: z
    .array(ForwardSchema.strict())
    .max(32)
    .default([])
    .describe('Ports to forward from the node to the VM. Only for overlay networks.'),
  mac: z
    .string()
    .regex(
      /^(?!00:00:00:00:00:00|52:55|02:51:00)[0-9a-f][02468ace](:[0-9a-f]{2}){5}$/,
      'must be a unicast MAC address in lowercase, such as 52:54:00:12:34:56',
    )
    .optional()
    .describe('MAC address. In an edit, it also identifies an existing NIC. Default: a random address.'),
  model: NicModelSchema.optional().describe('Device model. Default: `virtio`, or `e1000e` for emulated devices.'),
  vlan: VlanSchema.nullable().optional().describe('VLAN tag, or null for none. Requires a VLAN-aware bridge.'),
  rateLimitMbps: RateLimitMbpsSchema.nullable()
    .optional()
    .describe('Limit for each direction in Mbit/s, or null for none. Only for bridge networks.'),
  securityGroups: z
    .boolean()
    .optional()
    .describe("Apply the VM's security groups to this NIC. Off by default on a bridge, and always on otherwise."),
  antiSpoofing: z
    .boolean()
    .optional()
    .describe('Drop packets with a forged source address. Off by default on a bridge, and always on otherwise.'),
});
export type NicRequest = z.output<typeof NicRequestSchema>;
const Nics = z.array(NicRequestSchema).max(MAX_NICS);
const NicSlot = z.number().int().min(0).lt(MAX_NICS);

export const CreateVmInputSchema = z.object({
  name: FullNameSchema,
  cpus: Cpus.optional().describe('Number of vCPUs. The default depends on the image.'),
  memoryBytes: MemoryBytes.optional().describe('Memory size in bytes. The default depends on the image.'),
  image: ImageName.optional().describe(
    'Image to create the disk from. A catalog image such as `debian/13` is downloaded on first use. If omitted, the disk is empty.',
  ),
  iso: ImageName.optional().describe('ISO image to attach to the CD-ROM drive.'),
  diskBytes: DiskBytesSchema.optional().describe(
    'Disk size in bytes. The default depends on the image, and is 1 GiB without an image.',
  ),
  disks: z
    .array(DiskRequestSchema)
    .min(1)
    .max(MAX_DISKS)
    .optional()
    .describe(
      'All disks of the VM, starting with the system disk. `image`, `diskBytes` and `pool` are short forms for the fields of the first entry.',
    ),
  secondIso: ImageName.optional().describe('ISO image for the second CD drive, such as drivers for Windows.'),
  cloudInit: CloudInitSchema.optional(),
  nics: Nics.optional().describe('NICs of the VM. Default: one NIC on the `default` network.'),
  forwardSsh: z
    .boolean()
    .optional()
    .describe('Forward a free node port to port 22 if the VM has SSH keys and no other forwards. Default: true.'),
  node: MemberNameSchema.optional().describe(
    'Target node. Default: the node with the smallest share of its memory allocated.',
  ),
  placement: PlacementRulesInputSchema.optional().describe('Node selectors and anti-affinity rules.'),
  spread: Spread.default([]).describe('Names of VMs that should not share a node with this VM.'),
  pool: ComputeNameSchema.optional().describe(
    'Storage pool for the disk. Default: `local`. For an HA VM, the default is the shared pool with the most free space.',
  ),
  ha: z
    .boolean()
    .default(false)
    .describe(
      'Enable high availability (HA), which restarts the VM on another node if its node fails. Requires a shared storage pool.',
    ),
  ...VM_SETTING_FIELDS,
  start: z.boolean().default(true),
  labels: LabelsSchema.optional().describe('Labels of the VM.'),
  description: DescriptionSchema.optional(),
});
export type CreateVmInput = z.output<typeof CreateVmInputSchema>;

export const EditVmInputSchema = NamedVmSchema.extend({
  cpus: Cpus.optional(),
  memoryBytes: MemoryBytes.optional(),
  iso: ImageName.nullable()
    .optional()
    .describe('ISO image to attach to the CD-ROM drive. Use null to eject the current image.'),
  secondIso: ImageName.nullable().optional().describe('ISO image for the second CD drive. Use null to eject it.'),
  nics: Nics.optional().describe(
    'The complete new list of NICs. A NIC that stays on the same network keeps its slot, addresses and options.',
  ),
  addNic: NicRequestSchema.optional().describe('A NIC to add.'),
  setNic: NicRequestSchema.omit({ mac: true })
    .extend({ forwards: NicRequestSchema.shape.forwards.unwrap() })
    .partial()
    .extend({ slot: NicSlot })
    .optional()
    .describe('Changes to the NIC in `slot`. The NIC keeps its MAC address, and the fields that are omitted.'),
  removeNic: NicSlot.optional().describe('The slot of a NIC to remove.'),
  ha: z.boolean().optional().describe('Enable or disable high availability (HA). The VM must be stopped.'),
  ...VM_SETTING_FIELDS,
  placement: PlacementRulesInputSchema.optional().describe(
    'Placement rules. Each given list replaces the current list. The VM is not migrated.',
  ),
  spread: Spread.optional().describe('The complete new list of VMs that should not share a node with this VM.'),
});
export type EditVmInput = z.output<typeof EditVmInputSchema>;

export const StartVmInputSchema = NamedVmSchema.extend({
  bootIso: ImageName.optional().describe('ISO image to boot from until the VM is stopped. The VM must be stopped.'),
});
export type StartVmInput = z.output<typeof StartVmInputSchema>;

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

export const ResizeVmInputSchema = NamedVmSchema.extend({
  disk: z.number().int().min(0).default(0).describe('Slot of the disk.'),
  sizeBytes: DiskBytesSchema,
});
export type ResizeVmInput = z.output<typeof ResizeVmInputSchema>;
export const VmSnapshotInputSchema = NamedVmSchema.extend({ snapshot: ComputeNameSchema });
export type VmSnapshotInput = z.output<typeof VmSnapshotInputSchema>;
export const CloneVmInputSchema = NamedVmSchema.extend({
  as: FullNameSchema.describe('Name of the new VM.'),
  start: z.boolean().default(false),
});
export type CloneVmInput = z.output<typeof CloneVmInputSchema>;
export const MigrateVmInputSchema = NamedVmSchema.extend({
  node: MemberNameSchema.optional().describe(
    'Target node. Default: the node with the smallest share of its memory allocated.',
  ),
  pool: ComputeNameSchema.optional().describe(
    'Target storage pool. Default: the current pool. The disks are copied unless they stay in the same shared pool.',
  ),
  liveOnly: z.boolean().optional().describe('Fail instead of restarting a running VM that cannot be live-migrated.'),
  bytesPerSecond: z.int().min(1_048_576).optional().describe('Bandwidth limit. A lower limit of either node applies.'),
});
export type MigrateVmInput = z.output<typeof MigrateVmInputSchema>;
export const DeleteVmInputSchema = NamedVmSchema.extend({
  confirm: z
    .string()
    .max(64)
    .optional()
    .describe("The VM name, as confirmation. The VM's disks and snapshots are also deleted."),
});
export type DeleteVmInput = z.output<typeof DeleteVmInputSchema>;

export const VmMetricsSchema = z.object({ samples: z.array(VmSampleSchema) });
export const VmConsoleLogSchema = z.object({ text: z.string() });
