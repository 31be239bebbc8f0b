/**
 * API schemas for VMs, shared by the daemon, the CLI and the dashboard. A start, a stop and an edit change the VM's
 * spec, which the node then applies. Every other change runs as a job, and the response contains the job's ID.
 */

import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { JobErrorSchema } from '../jobs/job-error-schema';
import { JobIdSchema } from '../jobs/job-id-schema';
import { FencingSchema } from '../storage/fencing';
import { DurationSchema } from '../text/duration';
import { DowntimeSchema } from '../vms/downtime';
import { ForwardSchema } from '../vms/forward';
import { VmImportStateSchema } from '../vms/import-confirmation';
import { MigrationReportSchema } from '../vms/migration-report';
import { NicDataPathSchema } from '../vms/nic-queues';
import {
  CloudInitSummarySchema,
  ComputeNameSchema,
  FullNameSchema,
  MAX_NICS,
  NicModelSchema,
  RunningConfigSchema,
  VmIdSchema,
  VmSnapshotSchema,
  VmStateSchema,
} from '../vms/vm';
import { VM_SETTING_FIELDS } from '../vms/vm-settings';
import { CONSENT_FIELD } from './consequences';
import { defineKind, ListResourcesInputSchema, type ResourceOf, WatchResourcesInputSchema } from './resources';
import { DiskBytesSchema, ExpectedVmIdSchema, VmDiskInfoSchema } from './vm-disks';
import { VmRestoreStatusSchema } from './vm-instant-restore';
import { NicRequestSchema, VmRequestSpecSchema, VmResponseSpecSchema } from './vm-spec';
import { WarningsSchema } from './warnings';

const VmUsageSchema = z.object({
  /** CPU usage as a percentage of all of the VM's vCPUs, from 0 to 100. Null until there are two samples. */
  cpuPercent: z.number().nullable(),
  /** The host memory that the VM's QEMU process uses. */
  memoryBytes: z.number(),
  /** The memory that the guest reports as used. Absent if the guest does not report it. */
  guestMemoryBytes: z.number().optional(),
});

const VM_STATUS = {
  node: z.string(),
  /** The state that the VM's node last reported, or `creating`, `unknown` or `missing` if there is no report. */
  state: VmStateSchema,
  /** True if the VM's node is not responding. `state` is then the last known state. */
  isStale: z.boolean(),
  /**
   * When the node last reported a change, or null if it has not reported the VM. For a stale VM, this is when the node
   * was found to be not responding, which gives the age of the last known state.
   */
  reportedAt: z.string().nullable(),
  /** The latest usage sample. Null if the VM has no process or no recent sample is available. */
  usage: VmUsageSchema.nullable(),
  /** When the VM entered its state. For a running VM, its uptime starts here, and continues after a live migration. */
  since: z.string().nullable(),
  detail: z.string().nullable(),
  pid: z.number().int().nullable(),
  isRestartNeeded: z.boolean(),
  /** The values that apply until the next restart. Present while `isRestartNeeded` is true. */
  running: RunningConfigSchema.optional(),
  /** Present while an HA VM runs that is powered off if its host cannot reach a quorum. */
  isSelfFencing: z.boolean().optional(),
  /** Present for an HA VM. It is the worst value among the VM's pools. */
  fencing: FencingSchema.optional(),
  /** True if the QEMU guest agent in the VM responds. */
  hasGuestAgent: z.boolean(),
  /** The attached disks, with their volumes. */
  disks: z.array(VmDiskInfoSchema),
  /** The detached disks. Absent if there are none. */
  unusedDisks: z.array(VmDiskInfoSchema).optional(),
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
      linkDown: z.boolean().optional(),
      /** True for the NIC that Quorate gives the default route. The guest can configure other routes. */
      hasDefaultRoute: z.boolean().optional(),
      /** Present for a virtio NIC of a running VM. */
      dataPath: NicDataPathSchema.optional(),
      /** The VLAN of the NIC or of its network. */
      vlan: z.number().int().optional(),
      trunks: z.string().optional(),
      rateLimitMbps: z.number().int().optional(),
      /** The filters of a NIC on a bridge. An overlay network always applies both. */
      securityGroups: z.boolean().optional(),
      antiSpoofing: z.boolean().optional(),
      /** They have no effect while the VM is isolated. */
      allowedAddresses: z.array(z.string()).optional(),
    }),
  ),
  /** How to log in, or null if the VM has no forward to port 22 and no known address on a bridge. */
  ssh: z.object({ user: z.string().nullable(), host: z.string(), port: z.number(), command: z.string() }).nullable(),
  /** Present if the VM violates a required placement rule on its node, with a sentence that says which rule. */
  placementProblem: z.string().optional(),
  /** Present if the VM is isolated and running, but can still open connections, with the reason. */
  isolationProblem: z.string().optional(),
  lastMigration: MigrationReportSchema.optional(),
  /** Present while the VM's disks are being copied from a backup. */
  restore: VmRestoreStatusSchema.optional(),
  /** Present for an imported VM, which cannot start until a user has confirmed that its source is off. */
  imported: VmImportStateSchema.optional(),
  snapshots: z.array(VmSnapshotSchema),
  /** The job that is currently operating on the VM. Until it finishes, only a forced stop is accepted. */
  task: z.object({ jobId: z.string(), kind: z.string() }).nullable(),
  /** The error of the VM's last job, or null if that job did not fail. */
  failure: JobErrorSchema.extend({ jobId: z.string(), kind: z.string() }).nullable(),
};

export const vmKind = defineKind({
  kind: 'VM',
  plural: 'vms',
  noun: 'VM',
  command: 'vm',
  scope: 'project',
  restoreRejection:
    'describes the current state of a node; a VM that still exists on its node is registered again automatically',
  example: { name: 'web1', spec: { image: 'tiny', cpus: 1, memory: '64MiB' } },
  spec: VmRequestSpecSchema,
  // Every disk of a new VM is attached, and gets the slot of its position.
  createSpec: VmRequestSpecSchema.superRefine(({ disks = [] }, context) => {
    for (const [index, { slot = index, detached }] of disks.entries())
      if (slot !== index || detached)
        context.addIssue({
          code: 'custom',
          path: ['disks', index],
          message: 'must be attached and have the slot of its position; change the disk after the VM was created',
        });
  }).prefault({}),
  responseSpec: VmResponseSpecSchema,
  status: VM_STATUS,
});
export type Vm = ResourceOf<typeof vmKind>;

/** `cpus`, `memory` and `disk` are allocated amounts. `cpuUsage` is a percentage of the VM's vCPUs. */
export const VmSortSchema = z.enum([
  'name',
  'state',
  'node',
  'cpus',
  'cpuUsage',
  'memory',
  'disk',
  'ha',
  'lastBackup',
  'uptime',
]);
export type VmSort = z.infer<typeof VmSortSchema>;

/** A VM is `unreachable` while its node is not responding, whatever state the node last reported. */
export const VmStateFilterSchema = z.enum([...VmStateSchema.options, 'unreachable']);

export const ListVmsInputSchema = ListResourcesInputSchema.extend({
  node: MemberNameSchema.optional(),
  state: VmStateFilterSchema.optional().describe(
    'Return only VMs whose last reported state is this state. `unreachable` returns the VMs whose host is not responding.',
  ),
  sort: VmSortSchema.optional().describe(
    'The value to sort by. A VM whose value changes between requests can be skipped or repeated. Default: the name, with `web-2` before `web-10`.',
  ),
  descending: z.boolean().optional().describe('Reverse the order.'),
  withBackups: z.boolean().optional().describe("Add the time of each VM's latest backup as `lastBackups`."),
  limit: z.number().int().min(1).max(200).default(100),
});
export type ListVmsInput = z.output<typeof ListVmsInputSchema>;
const ResourceTotalsSchema = z.object({
  vms: z.number(),
  cpus: z.number(),
  memoryBytes: z.number(),
  diskBytes: z.number(),
});
/** One page of VMs. `used` adds up the matching VMs of all pages. `quota` is the cluster's, and 0 means no limit. */
export const ListVmsOutputSchema = vmKind.listSchema.extend({
  used: ResourceTotalsSchema.extend({
    diskBytes: z.number().describe('What counts toward the quota, where each snapshot has the full size of its disks.'),
    allocatedDiskBytes: z.number().optional().describe('The size of the disks, without snapshots.'),
  }),
  quota: ResourceTotalsSchema,
  /** The ISO 8601 time of the latest backup of each listed VM by full name, or null. Requires `withBackups`. */
  lastBackups: z.record(z.string(), z.string().nullable()).optional(),
});
export type ListVmsOutput = z.infer<typeof ListVmsOutputSchema>;

/** A new usage sample does not count as a change. */
export const WatchVmsInputSchema = WatchResourcesInputSchema.extend({
  name: FullNameSchema.optional().describe('Stream only the VM with this name. The VM does not need to exist.'),
  changesOnly: z
    .boolean()
    .optional()
    .describe('Omit idle VMs from the initial list. List the VMs that you need after each message with `isReset`.'),
});
export type WatchVmsInput = z.output<typeof WatchVmsInputSchema>;

export const NamedVmSchema = vmKind.namedSchema;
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

export const CreateVmInputSchema = vmKind.createSchema.extend({
  replaces: VmIdSchema.optional().describe(
    'The ID of the VM that has this name now. That VM and its disks are deleted once the new VM exists and has started.',
  ),
  ...CONSENT_FIELD,
});
export type CreateVmInput = z.output<typeof CreateVmInputSchema>;

const field = VmRequestSpecSchema.shape;
const NicSlot = z.number().int().min(0).lt(MAX_NICS);

/** The spec has only the fields that an update can change. An omitted field keeps its value. */
export const UpdateVmInputSchema = vmKind.updateSchema.extend({
  spec: z
    .strictObject({
      cpus: field.cpus.describe('Number of vCPUs.'),
      memory: field.memory.describe('Memory size, such as `2GiB`.'),
      iso: field.iso
        .nullable()
        .describe('ISO image to attach to the CD-ROM drive. Use null to eject the current image.'),
      secondIso: field.secondIso.nullable().describe('ISO image for the second CD drive. Use null to eject it.'),
      nics: z
        .array(NicRequestSchema)
        .max(MAX_NICS)
        .optional()
        .describe(
          'The complete new list of NICs. A NIC that stays on the same network keeps its slot, addresses and options.',
        ),
      devices: field.devices.describe(
        'The complete new list of PCI and USB devices. Adding one needs a restart, and removing one a stopped VM.',
      ),
      ha: field.ha.describe('Enable or disable high availability (HA).'),
      ...VM_SETTING_FIELDS,
      placement: field.placement.describe(
        'Placement rules. Each given list replaces the current list. The VM is not migrated.',
      ),
      spread: field.spread.describe('The complete new list of VMs that should not share a node with this VM.'),
    })
    .default({}),
  addNic: NicRequestSchema.optional().describe('A NIC to add.'),
  setNic: NicRequestSchema.omit({ mac: true })
    .extend({ forwards: NicRequestSchema.shape.forwards.unwrap() })
    .partial()
    .extend({ slot: NicSlot })
    .optional()
    .describe('Changes to the NIC in `slot`. The NIC keeps its MAC address, and the fields that are omitted.'),
  removeNic: NicSlot.optional().describe('The slot of a NIC to remove.'),
  revert: z
    .boolean()
    .optional()
    .describe(
      'Return the vCPUs, the memory and the settings that are waiting for a reboot to their running values. Values in `spec` take precedence.',
    ),
});
export type UpdateVmInput = z.output<typeof UpdateVmInputSchema>;

export const StartVmInputSchema = NamedVmSchema.extend({
  bootIso: field.iso.describe('ISO image to boot from until the VM is stopped. The VM must be stopped.'),
  ...CONSENT_FIELD,
});
export type StartVmInput = z.output<typeof StartVmInputSchema>;

export const StopVmInputSchema = NamedVmSchema.extend({
  wait: DurationSchema.optional().describe(
    'How long to wait for the guest to shut down after the ACPI signal. Default: 2m, or no wait with `force`.',
  ),
  force: z.boolean().default(false).describe('Power off the VM if it is still running after `wait`.'),
  ...CONSENT_FIELD,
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
  ...CONSENT_FIELD,
});
export type ResizeVmInput = z.output<typeof ResizeVmInputSchema>;
export const VmSnapshotInputSchema = NamedVmSchema.extend({
  snapshot: ComputeNameSchema,
  expectedId: ExpectedVmIdSchema,
});
export type VmSnapshotInput = z.output<typeof VmSnapshotInputSchema>;
export const RevertVmInputSchema = VmSnapshotInputSchema.extend(CONSENT_FIELD);
export const CreateVmSnapshotInputSchema = VmSnapshotInputSchema.extend({
  memory: z
    .boolean()
    .optional()
    .describe('Also save the memory of a running or paused VM, so that a revert resumes the guest. Default: false.'),
});
export type CreateVmSnapshotInput = z.output<typeof CreateVmSnapshotInputSchema>;
export const CloneVmInputSchema = NamedVmSchema.extend({
  as: FullNameSchema.describe('Name of the new VM.'),
  isolated: z
    .boolean()
    .optional()
    .describe('Disconnect the clone from other VMs and the outside until you end its isolation. Default: true.'),
  start: z.boolean().default(false),
});
export type CloneVmInput = z.output<typeof CloneVmInputSchema>;
export const PlanMigrationInputSchema = NamedVmSchema.extend({
  node: MemberNameSchema.optional().describe(
    'Target node. Default: the node with the smallest share of its memory allocated.',
  ),
  pool: ComputeNameSchema.optional().describe(
    'Target storage pool. Default: the current pool. The disks are copied unless they stay in the same shared pool.',
  ),
});
export type PlanMigrationInput = z.output<typeof PlanMigrationInputSchema>;
export const MigrateVmInputSchema = PlanMigrationInputSchema.extend({
  allowDowntime: z
    .boolean()
    .optional()
    .describe('Restart or pause a running VM if the plan requires that. By default, such a migration is rejected.'),
  acceptedDowntime: DowntimeSchema.optional().describe(
    'The `method` of the plan that the user has accepted. A migration with more severe downtime is rejected, even with `allowDowntime`.',
  ),
  bytesPerSecond: z.int().min(1_048_576).optional().describe('Bandwidth limit. A lower limit of either node applies.'),
});
export type MigrateVmInput = z.output<typeof MigrateVmInputSchema>;
export const DeleteVmInputSchema = vmKind.deleteSchema.extend({
  confirm: z
    .string()
    .max(64)
    .optional()
    .describe("The VM name, as confirmation. The VM's disks and snapshots are also deleted."),
  expectedId: ExpectedVmIdSchema,
});
export type DeleteVmInput = z.output<typeof DeleteVmInputSchema>;

export const VmConsoleLogSchema = z.object({ text: z.string() });
