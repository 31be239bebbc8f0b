/** API schemas for importing a VM from an OVA file that was uploaded to the cluster. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ComputeNameSchema, FullNameSchema, MAX_DISKS, MAX_NICS } from '../compute/vm';
import { VM_SETTING_FIELDS } from '../compute/vm-settings';
import { FileNameSchema } from './files';
import { NicRequestSchema, VmMemoryBytesSchema, VmRequestSpecSchema } from './vm-spec';

const SourceNetworkSchema = z.string().max(100);
const TargetNetworkSchema = FullNameSchema.nullable();

/** The hardware that an OVF descriptor describes. */
export const ExportedHardwareSchema = z.object({
  cpus: z.number().int().positive(),
  memoryBytes: z.number().positive(),
  isWindows: z.boolean(),
  arch: VM_SETTING_FIELDS.arch.unwrap(),
  firmware: VM_SETTING_FIELDS.firmware.unwrap(),
  secureBoot: z.boolean(),
  tpm: z.boolean(),
  disks: z.array(z.object({ capacityBytes: z.number().int().positive().nullable() })).max(MAX_DISKS),
  nics: z
    .array(z.object({ network: SourceNetworkSchema, mac: NicRequestSchema.shape.mac.unwrap().nullable() }))
    .max(MAX_NICS),
});
export type ExportedHardware = z.infer<typeof ExportedHardwareSchema>;

/** The sizes that an imported VM can have. */
export const ImportedSizeSchema = z.object({
  cpus: VmRequestSpecSchema.shape.cpus.describe('Number of vCPUs. Default: as exported.'),
  memoryBytes: VmMemoryBytesSchema.optional().describe('Memory size. Default: as exported.'),
});

const ImportOptionsSchema = z.object({
  name: FullNameSchema.describe('Name of the new VM.'),
  configuration: z
    .string()
    .max(256)
    .optional()
    .describe('Deployment option. Default: the one that the export prefers.'),
  ...ImportedSizeSchema.shape,
  network: TargetNetworkSchema.default('default').describe(
    'Network of the NICs that `networkMap` does not cover. Use null to omit those NICs.',
  ),
  networkMap: z
    .array(z.strictObject({ from: SourceNetworkSchema, to: TargetNetworkSchema }))
    .max(MAX_NICS)
    .default([])
    .describe('Maps the network names in the export to networks of the cluster. A target of null omits the NIC.'),
  keepMacs: z.boolean().default(false).describe('Keep the exported MAC addresses.'),
  node: MemberNameSchema.optional().describe('Target node. Default: chosen by the scheduler.'),
  pool: ComputeNameSchema.optional().describe(
    "Storage pool for the disks. Default: the default pool, `local`, or the project's first pool.",
  ),
  ha: VmRequestSpecSchema.shape.ha,
  ...VM_SETTING_FIELDS,
  start: z.boolean().default(false),
});
export type ImportVmOptions = z.output<typeof ImportOptionsSchema>;

export const ImportVmInputSchema = ImportOptionsSchema.extend({
  file: FileNameSchema.describe('Name of the uploaded OVA file.'),
  deleteFile: z
    .boolean()
    .default(false)
    .describe('Delete the file when the import has succeeded or has been rejected.'),
});
export type ImportVmInput = z.output<typeof ImportVmInputSchema>;

export const PlanVmImportInputSchema = ImportOptionsSchema.extend({
  file: FileNameSchema.optional().describe('Name of the uploaded OVA file. Use either `file` or `hardware`.'),
  hardware: ExportedHardwareSchema.optional().describe('The hardware of an export that has not been uploaded yet.'),
});
export type PlanVmImportInput = z.output<typeof PlanVmImportInputSchema>;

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
  disks: z.array(z.object({ sizeBytes: z.number().nullable() })),
  /** `from` is the network in the export. `mac` is null if the NIC gets a new MAC address. */
  nics: z.array(z.object({ from: z.string(), network: z.string(), mac: z.string().nullable() })),
  /** Sentences about everything that is not imported, or is imported in another form. */
  notes: z.array(z.string()),
});
export type VmImportPlan = z.infer<typeof VmImportPlanSchema>;

/** Returns the name under which the CLI and the dashboard upload the OVA file of a VM. */
export const importFileName = (vm: string): string => `import-${vm}.ova`;

/** Derives a valid VM name from the name in an export. */
export const suggestVmName = (exported: string): string =>
  exported
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^[^a-z]+/, '')
    .slice(0, 40)
    .replace(/-$/, '') || 'imported';
