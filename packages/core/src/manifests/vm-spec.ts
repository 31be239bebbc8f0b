/** The spec of a VM in a manifest. Its fields are derived from the request that creates a VM. */
import { z } from 'zod';
import { CloudInitSchema, SetCloudInitInputSchema } from '../api/cloud-init';
import { DiskBytesSchema, DiskRequestSchema, VmDiskInputSchema } from '../api/vm-disks';
import { CreateVmInputSchema, NicRequestSchema } from '../api/vms';
import { DiskLimitsSchema, MAX_DISKS, MAX_NICS } from '../compute/vm';
import { VM_SETTING_FIELDS } from '../compute/vm-settings';
import { sizeSchema } from './size';

const request = CreateVmInputSchema.shape;

const DiskSchema = z.strictObject({
  slot: VmDiskInputSchema.shape.disk
    .optional()
    .describe('Identifies the disk. Slot 0 is the system disk. Default: the position in the list.'),
  size: sizeSchema(DiskBytesSchema).optional().describe('Disk size, such as `20GiB`. A disk cannot be shrunk.'),
  ...DiskRequestSchema.pick({ image: true, pool: true, bus: true }).shape,
  limits: DiskLimitsSchema.extend({ bytesPerSecond: sizeSchema(DiskLimitsSchema.shape.bytesPerSecond).optional() })
    .strict()
    .optional()
    .describe('Limits for reads and writes together. Default: no limits.'),
  detached: z.boolean().optional().describe('Keep the disk and its data, but do not attach it to the guest.'),
});
export type ManifestDisk = z.output<typeof DiskSchema>;

const NicSchema = NicRequestSchema.extend({
  forwards: NicRequestSchema.shape.forwards
    .unwrap()
    .optional()
    .describe('Ports to forward from the node to the VM. If omitted, only a forward to port 22 is kept.'),
});
export type ManifestNic = z.output<typeof NicSchema>;

const ManifestCloudInitSchema = CloudInitSchema.extend(
  SetCloudInitInputSchema.pick({ sshKeys: true, userData: true, networkConfig: true }).shape,
);

/** The fields of the system disk that have a short form at the top of the spec. */
const SHORT_FORMS = [
  ['image', 'image'],
  ['diskSize', 'size'],
  ['pool', 'pool'],
] as const;

export const VmManifestSpecSchema = z
  .strictObject({
    cpus: request.cpus,
    memory: sizeSchema(request.memoryBytes)
      .optional()
      .describe('Memory size, such as `2GiB`. The default depends on the image.'),
    image: request.image,
    diskSize: DiskSchema.shape.size.describe('Size of the system disk, such as `20GiB`.'),
    pool: request.pool,
    disks: z
      .array(DiskSchema)
      .min(1)
      .max(MAX_DISKS)
      .optional()
      .describe(
        'All disks, starting with the system disk. A disk that is not listed is deleted. `image`, `diskSize` and `pool` are short forms for the fields of the first entry.',
      ),
    iso: request.iso,
    secondIso: request.secondIso,
    nics: z.array(NicSchema).max(MAX_NICS).optional().describe('All NICs. Default: one NIC on the `default` network.'),
    forwardSsh: request.forwardSsh,
    cloudInit: ManifestCloudInitSchema.optional().describe('cloud-init settings. An omitted setting keeps its value.'),
    node: request.node.describe('The node on which the VM is created. An existing VM is not migrated.'),
    placement: request.placement,
    spread: request.spread.unwrap().optional().describe('Names of VMs that should not share a node with this VM.'),
    ha: z.boolean().optional().describe('Restart the VM on another node if its node fails. Requires a shared pool.'),
    powerState: z
      .enum(['running', 'stopped'])
      .optional()
      .describe('If omitted, a new VM is started, and an existing VM is neither started nor stopped.'),
    ...VM_SETTING_FIELDS,
  })
  .superRefine(({ disks = [], ...spec }, context) => {
    const reject = (path: (string | number)[], message: string) => context.addIssue({ code: 'custom', path, message });
    for (const [short, field] of SHORT_FORMS)
      if (spec[short] !== undefined && disks[0]?.[field] !== undefined)
        reject([short], `must not be combined with "${field}" in the first entry of "disks"`);
    if (disks[0]?.detached) reject(['disks', 0, 'detached'], 'must not be set for the system disk');
    if (disks[0]?.slot) reject(['disks', 0, 'slot'], 'must be 0, because the first entry is the system disk');
    const slots = disks.map(({ slot }, index) => slot ?? index);
    for (const [index, slot] of slots.entries())
      if (slots.indexOf(slot) < index) reject(['disks', index, 'slot'], 'is already used by another disk');
  });
