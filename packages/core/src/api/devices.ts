/** API schemas for named PCI and USB devices, which an administrator maps to the hardware of nodes. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ProjectNameSchema } from '../resources/names';
import { DEVICE_SELECTOR_FIELDS, PassthroughTypeSchema, PCI_ADDRESS, USB_PORT } from '../vms/passthrough';
import { defineKind, type ResourceOf } from './resources';

export const MAX_DEVICES = 256;
const MAX_MAPPINGS = 256;
/** A write compares each newly granted project, and etcd limits the size of a transaction. */
const MAX_GRANTS = 64;

const MappingSchema = z.strictObject({
  node: MemberNameSchema.describe('The node that has the hardware.'),
  ...DEVICE_SELECTOR_FIELDS,
});

const SpecSchema = z.strictObject({
  type: PassthroughTypeSchema.describe('The bus of the hardware.'),
  mappings: z
    .array(MappingSchema)
    .max(MAX_MAPPINGS)
    .describe('The interchangeable hardware that has this name. Each entry serves one VM.'),
  projects: z
    .array(ProjectNameSchema)
    .max(MAX_GRANTS)
    .default([])
    .describe('The projects whose VMs may use the device. Default: none.'),
});

export const deviceKind = defineKind({
  kind: 'Device',
  plural: 'devices',
  noun: 'device',
  command: 'host device',
  scope: 'cluster',
  restoreRejection: "gives projects access to a host's hardware, which must be checked; create the device again",
  example: {
    name: 'gpu',
    spec: { type: 'pci', mappings: [{ node: 'n1', address: '0000:01:00', id: '10de:2204' }], projects: ['default'] },
  },
  spec: SpecSchema.superRefine(({ type, mappings, projects }, context) => {
    const reject = (path: (string | number)[], message: string) => context.addIssue({ code: 'custom', path, message });
    for (const [index, { address, serial }] of mappings.entries()) {
      if (type === 'pci' && !PCI_ADDRESS.test(address ?? ''))
        reject(['mappings', index, 'address'], 'must be a PCI address such as 0000:01:00.0');
      if (type === 'pci' && serial !== undefined) reject(['mappings', index, 'serial'], 'is only for USB devices');
      if (type === 'usb' && address !== undefined && !USB_PORT.test(address))
        reject(['mappings', index, 'address'], 'must be a USB port such as 1-2.3');
    }
    if (new Set(projects).size < projects.length) reject(['projects'], 'must not list a project twice');
  }),
  responseSpec: z.object({ ...SpecSchema.shape, mappings: z.array(z.object(MappingSchema.shape)) }),
  status: {
    /** The number of mappings that no VM has reserved. */
    available: z.number().int(),
    /** The VMs that have reserved the device, whether or not they run. `mapping` is an index in `spec.mappings`. */
    vms: z.array(z.object({ name: z.string(), node: z.string(), mapping: z.number().int().nullable() })),
  },
});
export type Device = ResourceOf<typeof deviceKind>;
