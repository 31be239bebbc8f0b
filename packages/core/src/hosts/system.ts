/** The operating system of a host, and the operation that reboots it or powers it off. */
import * as z from 'zod';
import { HostTextSchema, hostCall } from './call';

export const MAX_FAILED_UNITS = 32;

export const HostSystemSchema = z.object({
  hostname: HostTextSchema,
  operatingSystem: HostTextSchema,
  kernel: HostTextSchema,
  arch: HostTextSchema,
  bootId: HostTextSchema.describe('Changes with every boot.'),
  bootedAt: z.iso.datetime(),
  hardwareIds: z
    .array(HostTextSchema)
    .max(8)
    .optional()
    .describe('The system UUID and the serial number of the board.'),
  failedUnits: z.array(HostTextSchema).max(MAX_FAILED_UNITS).describe('The systemd units that have failed.'),
});
export type HostSystem = z.infer<typeof HostSystemSchema>;

export const systemCalls = {
  /**
   * Starts a reboot or a power-off, without any safety check. The host does nothing unless `bootId` is current, so a
   * late or repeated call never affects a later boot. The response can be lost, because the host is shutting down.
   */
  power: hostCall(
    z.strictObject({ action: z.enum(['reboot', 'poweroff']), bootId: HostTextSchema }),
    z.object({ isStarted: z.boolean() }),
  ),
};
