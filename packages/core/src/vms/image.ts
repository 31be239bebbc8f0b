/** The names, formats and default VM settings of images, which the API and the calls to nodes share. */

import * as z from 'zod';
import { PROJECT_PATTERN } from '../resources/names';

/** The name of an image: `NAME` or `NAME@PROJECT`. */
export const ImageNameSchema = z
  .string()
  .regex(
    new RegExp(`^[a-z0-9][a-z0-9._-]{0,63}(@${PROJECT_PATTERN})?$`),
    'must be 1 to 64 lowercase letters, digits, ".", "_" or "-", starting with a letter or digit',
  );
/** The formats in which images are stored. */
export const ImageFormatSchema = z.enum(['qcow2', 'raw', 'iso']);
export type ImageFormat = z.infer<typeof ImageFormatSchema>;
/** The formats that can be imported. A format that is not an `ImageFormat` is converted. */
export const SourceFormatSchema = z.enum([...ImageFormatSchema.options, 'vmdk', 'vhd', 'vhdx', 'vdi']);
export type SourceFormat = z.infer<typeof SourceFormatSchema>;

/** The settings that a VM gets from its image, unless the request for the VM specifies them. */
export const ImageDefaultsSchema = z.object({
  arch: z.enum(['x86_64', 'aarch64']).optional().describe('CPU architecture of the guest.'),
  firmware: z.enum(['bios', 'uefi']).optional().describe('Firmware. Default: detected from the content of the image.'),
  profile: z.enum(['linux', 'windows', 'emulated']).optional().describe('Hardware profile.'),
  user: z
    .string()
    .regex(/^[a-z_][a-z0-9_.-]{0,31}$/, 'must be a user name such as "debian"')
    .optional()
    .describe('The user that cloud-init creates in this image.'),
  cpus: z.number().int().min(1).max(255).optional().describe('Number of vCPUs.'),
  memoryBytes: z.number().int().positive().optional().describe('Memory size.'),
  diskBytes: z.number().int().positive().optional().describe('Disk size.'),
});
export type ImageDefaults = z.infer<typeof ImageDefaultsSchema>;
