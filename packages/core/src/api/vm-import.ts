/** API schemas for importing a VM from Proxmox VE, libvirt or an OVA file. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { DescriptionSchema, LabelsSchema } from '../resources/metadata';
import { Sha256Schema } from '../text/checksums';
import {
  ComputeNameSchema,
  DiskBusSchema,
  FullNameSchema,
  MAX_DISKS,
  NicModelSchema,
  SearchDomainSchema,
  TrunksSchema,
  VlanSchema,
  VmDiskSchema,
  VmIdSchema,
} from '../vms/vm';
import { ImportPartSchema, MAX_IMPORT_PARTS, UploadPositionSchema } from '../vms/vm-import-calls';
import { VM_SETTING_FIELDS } from '../vms/vm-settings';
import { NicRequestSchema, VmMemoryBytesSchema, VmRequestSpecSchema } from './vm-spec';

const SourceNetworkSchema = z.string().max(100);
const TargetNetworkSchema = FullNameSchema.nullable();

/** The most entries in `omitted` and in `notes`, and the length of one entry. */
export const SOURCE_LIST_LIMITS = { entries: 100, characters: 400 };
/** A source can have more NICs than a VM, because the user can omit some. */
export const MAX_SOURCE_NICS = 32;
const SourceTextSchema = z
  .string()
  .max(SOURCE_LIST_LIMITS.characters)
  .regex(/^\P{Cc}*$/u, 'must not contain control characters');
const SourceListSchema = z.array(SourceTextSchema).max(SOURCE_LIST_LIMITS.entries);
/**
 * Identifies content within its source: a device of a VMA file, such as `drive-scsi0`, a file of an OVA, or an entry of
 * `parts` for a libvirt domain. It is never a path on a host.
 */
const PartSchema = z.string().min(1).max(255);
/** The position in the boot order, where lower numbers come first. Null if the source does not boot from the device. */
const BootPositionSchema = z.number().int().min(0).nullable();

const DISK_OPTIONS = VmDiskSchema.pick({ sectorFormat: true, wwn: true, backup: true }).shape;

const ExportedDiskSchema = z.object({
  /** The disk's name in the source, such as `scsi0` or `vda`. */
  name: SourceTextSchema,
  /** Null for an empty disk. */
  part: PartSchema.nullable(),
  /** Null if only the disk's content has the size. */
  capacityBytes: z.number().int().positive().nullable(),
  /** `scsi` is any SCSI controller other than virtio-scsi, such as LSI or PVSCSI. */
  bus: z.enum(['virtio', 'virtio-scsi', 'scsi', 'sata', 'ide', 'other']),
  ...DISK_OPTIONS,
  serial: SourceTextSchema.nullable(),
  /** True if the guest sees another vendor or model than that of QEMU's disks. */
  hasCustomModel: z.boolean().optional(),
  bootPosition: BootPositionSchema,
});
export type ExportedDisk = z.infer<typeof ExportedDiskSchema>;

/** The addresses that cloud-init gives the NIC `name`. The other fields are those of Proxmox VE's `ipconfigN`. */
export const IpConfigSchema = z.object({
  name: z.string().regex(/^eth\d{1,2}$/),
  ip: z.union([z.literal('dhcp'), z.cidrv4()]).optional(),
  gw: z.ipv4().optional(),
  ip6: z.union([z.enum(['dhcp', 'auto']), z.cidrv6()]).optional(),
  gw6: z.ipv6().optional(),
});
export type IpConfig = z.infer<typeof IpConfigSchema>;
export const ExportedDnsSchema = z.object({
  addresses: z.array(z.union([z.ipv4(), z.ipv6()])).max(8),
  search: z.array(SearchDomainSchema).max(16),
});

const ExportedNicSchema = z.object({
  /** The bridge or the network in the source. */
  network: SourceNetworkSchema,
  vlan: VlanSchema.nullable(),
  trunks: TrunksSchema.optional(),
  mac: NicRequestSchema.shape.mac.unwrap().nullable(),
  /** The source's name of the model in lowercase, such as `virtio` or `rtl8139`. Empty if it is not known. */
  model: SourceTextSchema,
  /** False if the source has the NIC's link down. */
  isConnected: z.boolean(),
  ipConfig: IpConfigSchema.optional(),
  bootPosition: BootPositionSchema,
});
export type ExportedNic = z.infer<typeof ExportedNicSchema>;

/** Describes a source VM in the same way for every format. The readers in `vm-import/` and `ova/` return it. */
export const ExportedHardwareSchema = z.object({
  format: z.enum(['proxmox', 'libvirt', 'ova']),
  name: SourceTextSchema,
  description: DescriptionSchema,
  labels: LabelsSchema,
  cpus: z.number().int().positive(),
  memoryBytes: z.number().positive(),
  isWindows: z.boolean(),
  /** True if the source does not name the operating system. */
  isOsGuessed: z.boolean().optional(),
  /** True for a Windows that is older than Vista. */
  lacksAhciDriver: z.boolean().optional(),
  arch: VM_SETTING_FIELDS.arch.unwrap(),
  chipset: z.enum(['i440fx', 'q35', 'other']),
  firmware: VM_SETTING_FIELDS.firmware.unwrap(),
  secureBoot: z.boolean(),
  tpm: z.boolean(),
  smbiosUuid: VmIdSchema.nullable(),
  /** Further settings that have an equivalent in the source. */
  settings: z
    .object(VM_SETTING_FIELDS)
    .pick({ clock: true, startOrder: true, startDelay: true, deletionProtection: true }),
  /** In the order in which the guest finds them. */
  disks: z.array(ExportedDiskSchema).max(MAX_DISKS),
  nics: z.array(ExportedNicSchema).max(MAX_SOURCE_NICS),
  /** The name servers and search domains of the NICs that have an `ipConfig`. */
  dns: ExportedDnsSchema.optional(),
  cdromBootPosition: BootPositionSchema,
  /** The content of the UEFI variable store and of the TPM. Null if the source does not include it. */
  firmwareParts: z.object({ firmwareVars: PartSchema.nullable(), tpmState: PartSchema.nullable() }),
  /** The keys, elements and attributes that the reader did not consume. The entries contain no secret values. */
  omitted: SourceListSchema,
  /** Sentences about what the reader has changed or assumed. */
  notes: SourceListSchema,
});
export type ExportedHardware = z.infer<typeof ExportedHardwareSchema>;

/** The sizes that an imported VM can have. */
export const ImportedSizeSchema = z.object({
  cpus: VmRequestSpecSchema.shape.cpus.describe('Number of vCPUs. Default: as exported.'),
  memoryBytes: VmMemoryBytesSchema.optional().describe('Memory size. Default: as exported.'),
});

const ImportOptionsSchema = z.object({
  name: FullNameSchema.describe('Name of the new VM.'),
  ...ImportedSizeSchema.shape,
  network: TargetNetworkSchema.optional().describe(
    'Network of the NICs that `networkMap` does not cover. A tagged NIC keeps its VLAN. Use null to omit those NICs. Default: the bridge network with the same bridge and VLAN, or else `default` for an untagged NIC.',
  ),
  networkMap: z
    .array(z.strictObject({ from: z.string().max(105), to: TargetNetworkSchema }))
    .max(2 * MAX_SOURCE_NICS)
    .default([])
    .describe(
      'Maps the bridges or networks of the source to networks of the cluster. Write a VLAN as `vmbr0.20`. A target of null omits the NIC.',
    ),
  keepMacs: z.boolean().default(true).describe('Keep the MAC addresses of the source.'),
  diskBus: DiskBusSchema.optional().describe("Bus of all disks. Default: the source's bus, or the closest one."),
  nicModel: NicModelSchema.optional().describe("Model of all NICs. Default: the source's model, or the closest one."),
  node: MemberNameSchema.optional().describe('Target node. Default: chosen by the scheduler.'),
  pool: ComputeNameSchema.optional().describe(
    "Storage pool for the disks. Default: the default pool, `local`, or the project's first pool.",
  ),
  ha: VmRequestSpecSchema.shape.ha,
  ...VM_SETTING_FIELDS,
  sourceIsOff: z
    .boolean()
    .default(false)
    .describe('Confirm that the source VM is off and stays off. Otherwise, the new VM cannot start until you confirm.'),
  bootTest: z.boolean().default(true).describe('Boot a temporary copy without a network after the upload.'),
  start: z.boolean().default(false).describe('Start the VM after the import. Requires `sourceIsOff`.'),
});
export type ImportVmOptions = z.output<typeof ImportOptionsSchema>;

export const PlanVmImportInputSchema = ImportOptionsSchema.extend({
  hardware: ExportedHardwareSchema.describe('The description that the client has read from the source.'),
  parts: z
    .array(ImportPartSchema)
    .max(MAX_IMPORT_PARTS)
    .default([])
    .describe('The content that the client will upload: one VMA file, or a file for each `part` in `hardware`.'),
});
export type PlanVmImportInput = z.output<typeof PlanVmImportInputSchema>;

export const ImportVmInputSchema = PlanVmImportInputSchema.extend({
  resumeKey: Sha256Schema.optional().describe(
    'A digest that identifies the source and the options. A client may resume an import whose status has its key.',
  ),
});
export type ImportVmInput = z.output<typeof ImportVmInputSchema>;

/** A running import. */
export const VmImportStatusSchema = z.object({
  name: z.string(),
  node: z.string(),
  jobId: z.string(),
  resumeKey: z.string().nullable(),
  position: UploadPositionSchema,
  /** What the job is doing, or null if it has not reported anything yet. */
  progress: z.object({ message: z.string(), percent: z.number().nullable() }).nullable(),
});
export type VmImportStatus = z.infer<typeof VmImportStatusSchema>;
/** Null if no import is running. The end of an import is an ordinary answer, because its client waits for it. */
export const OptionalImportStatusSchema = VmImportStatusSchema.nullable();
/** The routes that take the content of an import, by the router whose `importStatus` reports its position. */
export const IMPORT_CONTENT_PATHS = {
  vms: '/v1/vm-imports/{name}/content',
  images: '/v1/image-imports/{name}/content',
} as const;
export type ImportRouter = keyof typeof IMPORT_CONTENT_PATHS;

/** The VM that an import would create. */
export const VmImportPlanSchema = z.object({
  name: z.string(),
  node: z.string(),
  pool: z.string(),
  ha: z.boolean(),
  cpus: z.number().int(),
  memoryBytes: z.number(),
  ...VM_SETTING_FIELDS,
  /** `sizeBytes` is null if the size is known only after the disk has been converted. */
  disks: z.array(
    z.object({
      from: z.string(),
      sizeBytes: z.number().nullable(),
      bus: DiskBusSchema,
      ...DISK_OPTIONS,
      serial: z.string().nullable(),
    }),
  ),
  /** `from` is the key for `networkMap`. `mac` is null if the NIC gets a new address. `vlan` is the NIC's own tag. */
  nics: z.array(
    z.object({
      from: z.string(),
      network: z.string(),
      mac: z.string().nullable(),
      model: NicModelSchema,
      vlan: z.number().int().nullable(),
      trunks: z.string().optional(),
      linkDown: z.boolean().optional(),
      /** The guest's static address, if the network manages that subnet. */
      address: z.string().optional(),
    }),
  ),
  labels: z.record(z.string(), z.string()),
  /** The settings and devices of the source that are not carried over, as the source names them. */
  omitted: z.array(z.string()),
  /** Warnings, and sentences about everything that is imported in another form. */
  notes: z.array(z.string()),
});
export type VmImportPlan = z.infer<typeof VmImportPlanSchema>;

/** Derives a valid VM name from the name in an export. */
export const suggestVmName = (exported: string): string =>
  exported
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^[^a-z]+/, '')
    .slice(0, 40)
    .replace(/-$/, '') || 'imported';
