import { HOST_SERVICE_DIRS } from '@quorate/core/config/host-schema';
import type { Config } from '@quorate/core/config/schema';
import { findOwnUnit } from '@quorate/qemu/unit-launcher';

/**
 * Returns the run directory of the host service, or null if this process must not manage its host. Only a daemon in one
 * of Quorate's own units uses the service by default, so that the lab never changes the computer that it runs on.
 */
export const locateHostService = async (config: Config['host']): Promise<string | null> =>
  config.service_dir || ((await findOwnUnit()) === null ? null : HOST_SERVICE_DIRS.run);
