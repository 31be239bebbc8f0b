/** The spec of a VM in requests, responses and manifests. Nodes use another form, `VmSpec` in `vms/vm.ts`. */

import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { sizeSchema } from '../resources/size';
import { UnicastMacSchema } from '../text/mac-address';
import { MIB } from '../units';
import { AllowedAddressesSchema } from '../vms/allowed-addresses';
import { ForwardSchema } from '../vms/forward';
import { MAX_VM_DEVICES } from '../vms/passthrough';
import { MAX_SPREAD_VMS, PlacementRulesInputSchema, PlacementRulesSchema } from '../vms/placement-rules';
import {
  ComputeNameSchema,
  DiskLimitsSchema,
  FullNameSchema,
  MAX_DISKS,
  MAX_NICS,
  NicModelSchema,
  RateLimitMbpsSchema,
  TrunksSchema,
  VlanSchema,
} from '../vms/vm';
import { VM_SETTING_FIELDS } from '../vms/vm-settings';
import { CloudInitSchema, SetCloudInitInputSchema } from './cloud-init';
import { DiskBytesSchema, DiskRequestSchema, VmDiskInputSchema } from './vm-disks';

export const VmMemoryBytesSchema = z
  .number()
  .int()
  .min(16 * MIB, 'must be at least 16 MiB, specified in bytes')
  .max(4 * 2 ** 20 * MIB)
  .multipleOf(MIB, 'must be a multiple of 1 MiB, specified in bytes');
const ImageName = z.string().min(1).max(100);

export const NicRequestSchema = z.strictObject({
  network: FullNameSchema,
  address: z.ipv4().optional().describe('Static IP address. Default: the next free address in the network.'),
  forwards: z
    .array(ForwardSchema.strict())
    .max(32)
    .default([])
    .describe('Ports to forward from the node to the VM. Only for overlay networks.'),
  mac: UnicastMacSchema.refine(
    (mac) => !/^(00:00:00:00:00:00|52:55|02:51:00)/.test(mac),
    'must not be a reserved MAC address',
  )
    .optional()
    .describe('MAC address. In an edit, it also identifies an existing NIC. Default: a random address.'),
  model: NicModelSchema.optional().describe('Device model. Default: `virtio`, or `e1000e` for emulated devices.'),
  linkDown: z.boolean().optional().describe('Disconnect the NIC, as if its cable were unplugged. Default: false.'),
  defaultRoute: z
    .boolean()
    .optional()
    .describe(
      "Whether the guest's default route uses this NIC. Default: the NIC that has the route keeps it. A new VM prefers a NIC with a `preserve` forward, then one on a bridge with a gateway or DHCP, and then one in an overlay network.",
    ),
  vlan: VlanSchema.nullable().optional().describe('VLAN tag, or null for none. Requires a VLAN-aware bridge.'),
  trunks: TrunksSchema.nullable()
    .optional()
    .describe(
      'VLANs that the guest sends and receives with their tags, such as `10,100-199`, or null for none. Requires a VLAN-aware bridge, and a NIC without filters.',
    ),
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
  allowedAddresses: AllowedAddressesSchema.optional().describe(
    'Additional IPv4 addresses, ranges (`FIRST-LAST`) and CIDR blocks that the guest may use, such as a floating IP or the subnets behind a router. An empty list removes all.',
  ),
});
export type NicRequest = z.output<typeof NicRequestSchema>;

const DiskSchema = z.strictObject({
  slot: VmDiskInputSchema.shape.disk
    .optional()
    .describe('Identifies the disk. Slot 0 is the system disk. Default: the position in the list.'),
  size: sizeSchema(DiskBytesSchema).optional().describe('Disk size, such as `20GiB`. A disk cannot be shrunk.'),
  ...DiskRequestSchema.pick({ image: true, pool: true, bus: true, sectorFormat: true, wwn: true, serial: true }).shape,
  limits: DiskLimitsSchema.extend({ bytesPerSecond: sizeSchema(DiskLimitsSchema.shape.bytesPerSecond).optional() })
    .strict()
    .optional()
    .describe('Limits for reads and writes together. Default: no limits.'),
  backup: DiskRequestSchema.shape.backup,
  detached: z.boolean().optional().describe('Keep the disk and its data, but do not attach it to the guest.'),
});
export type DiskSpec = z.output<typeof DiskSchema>;

const NicSchema = NicRequestSchema.extend({
  forwards: NicRequestSchema.shape.forwards
    .unwrap()
    .optional()
    .describe('Ports to forward from the node to the VM. Default: none, except for that of `forwardSsh`.'),
});
export type NicSpec = z.output<typeof NicSchema>;

const DeviceRequestSchema = z.strictObject({
  name: ComputeNameSchema.describe("Name of a device that is granted to the VM's project."),
  boot: z.boolean().optional().describe('Try to boot from the device before the boot order. Default: false.'),
});

const CloudInitSpecSchema = CloudInitSchema.extend(
  SetCloudInitInputSchema.pick({ sshKeys: true, userData: true, networkConfig: true }).shape,
);

/** The fields of the system disk that have a short form at the top of the spec. */
const SHORT_FORMS = [
  ['image', 'image'],
  ['diskSize', 'size'],
  ['pool', 'pool'],
] as const;

export const VmRequestSpecSchema = z
  .strictObject({
    cpus: z.number().int().min(1).max(255).optional().describe('Number of vCPUs. The default depends on the image.'),
    memory: sizeSchema(VmMemoryBytesSchema)
      .optional()
      .describe('Memory size, such as `2GiB`. The default depends on the image.'),
    image: ImageName.optional().describe(
      'Image to create the disk from. A catalog image such as `debian/13` is downloaded on first use. If omitted, the disk is empty.',
    ),
    diskSize: DiskSchema.shape.size.describe('Size of the system disk, such as `20GiB`.'),
    pool: ComputeNameSchema.optional().describe(
      'Storage pool for the disk. Default: the default pool if the VM can use it. Otherwise `local`, or for an HA VM the shared pool with the most free space.',
    ),
    disks: z
      .array(DiskSchema)
      .min(1)
      .max(MAX_DISKS, { abort: true })
      .optional()
      .describe(
        'All disks, starting with the system disk. A disk that is not listed is deleted. `image`, `diskSize` and `pool` are short forms for the fields of the first entry.',
      ),
    iso: ImageName.optional().describe('ISO image to attach to the CD-ROM drive.'),
    secondIso: ImageName.optional().describe('ISO image for the second CD drive, such as drivers for Windows.'),
    nics: z.array(NicSchema).max(MAX_NICS).optional().describe('All NICs. Default: one NIC on the `default` network.'),
    forwardSsh: z
      .boolean()
      .optional()
      .describe(
        'Forward a free node port to port 22 when the VM is created. `quorate ssh` does not need it. Default: false.',
      ),
    devices: z
      .array(DeviceRequestSchema)
      .max(MAX_VM_DEVICES)
      .optional()
      .describe(
        'All PCI and USB devices. Repeat a name to get several. A VM with a device stays on its node. Default: none for a new VM, and the current devices otherwise.',
      ),
    cloudInit: CloudInitSpecSchema.optional().describe('cloud-init settings. An omitted setting keeps its value.'),
    node: MemberNameSchema.optional().describe(
      'The node on which the VM is created. Default: the node with the smallest share of its memory allocated. An existing VM is not migrated.',
    ),
    placement: PlacementRulesInputSchema.optional().describe('Node selectors and anti-affinity rules.'),
    spread: z
      .array(FullNameSchema)
      .max(MAX_SPREAD_VMS)
      .optional()
      .describe('Names of VMs that should not share a node with this VM.'),
    ha: z
      .boolean()
      .optional()
      .describe(
        'Restart the VM on another node if its node fails. Requires a shared pool. Default: true for a new VM that names no pool and gets a shared default pool.',
      ),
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
    if (disks[0]?.backup === false) reject(['disks', 0, 'backup'], 'must not be false for the system disk');
    if (disks[0]?.slot) reject(['disks', 0, 'slot'], 'must be 0, because the first entry is the system disk');
    const slots = disks.map(({ slot }, index) => slot ?? index);
    for (const [index, slot] of slots.entries())
      if (slots.indexOf(slot) < index) reject(['disks', index, 'slot'], 'is already used by another disk');
  });
export type VmRequestSpec = z.output<typeof VmRequestSpecSchema>;

/**
 * References have full names, except that a public image is `NAME@default` if an image of the VM's project hides it.
 * The short forms, `node`, `forwardSsh` and the secrets of cloud-init are not returned. A node can report an adopted
 * VM that no request could create, so this schema accepts every value that a record can have.
 */
export const VmResponseSpecSchema = z.object({
  cpus: z.number().int(),
  memory: z.string(),
  /** The attached disks, followed by the detached disks. */
  disks: z.array(
    z.object({
      ...DiskSchema.shape,
      slot: z.number().int(),
      size: z.string(),
      image: z.string().optional(),
      pool: z.string(),
      limits: DiskLimitsSchema.extend({ bytesPerSecond: z.string().optional() }).optional(),
    }),
  ),
  iso: z.string().optional(),
  secondIso: z.string().optional(),
  nics: z.array(
    z.object({ ...NicSchema.shape, mac: z.string().optional(), forwards: z.array(ForwardSchema).optional() }),
  ),
  /** Absent if the VM has none. */
  devices: z.array(z.object({ ...DeviceRequestSchema.shape, name: z.string() })).optional(),
  /** `user` is the guest's default user. Absent if that user is unknown. */
  cloudInit: z.object({ user: z.string() }).optional(),
  /** `placement` has only the lists that are not empty. Both fields are absent if they would be empty. */
  placement: PlacementRulesSchema.omit({ spread: true }).partial().optional(),
  spread: z.array(z.string()).optional(),
  ha: z.boolean(),
  /** The state that was last requested, or that the guest chose by shutting down. */
  powerState: z.enum(['running', 'stopped']),
  ...VM_SETTING_FIELDS,
  startOrder: z.number().int(),
});
