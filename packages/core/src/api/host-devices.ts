/** The API schema for the PCI and USB hardware of a host. */
import * as z from 'zod';
import { HostDevicesSchema } from '../hosts/devices';

export const ListHostDevicesOutputSchema = HostDevicesSchema.extend({
  name: z.string(),
  devices: z.array(
    HostDevicesSchema.shape.devices.element.omit({ mismatch: true }).extend({
      /** The named device that maps to this hardware. */
      device: z.string().nullable(),
    }),
  ),
});
export type ListHostDevicesOutput = z.infer<typeof ListHostDevicesOutputSchema>;
