/** The configuration keys for the management of the host's operating system. */
import * as z from 'zod';

/** The directories of `quorate-host.service`. The run directory contains the socket, and a reboot empties it. */
export const HOST_SERVICE_DIRS = { state: '/var/lib/quorate-host', run: '/run/quorate-host' } as const;

/** The section `host`. */
export const HostConfigSchema = z
  .strictObject({
    service_dir: z
      .string()
      .regex(/^(\/.*)?$/, 'must be an absolute path')
      .default('')
      .describe(
        `Run directory of "quorated host-service". Empty means ${HOST_SERVICE_DIRS.run} in Quorate's own systemd units. Elsewhere, empty means that Quorate does not manage the host.`,
      ),
  })
  .prefault({});
