/** The configuration keys for a node's overlay networks. */
import * as z from 'zod';
import { TRANSFER_KEYS } from './transfer-schema';

/** The directories of `quorate-network.service`. The run directory contains the socket, and a reboot empties it. */
export const NETWORK_SERVICE_DIRS = { state: '/var/lib/quorate-network', run: '/run/quorate-network' } as const;

/** The section `node.network`. */
export const NodeNetworkConfigSchema = z
  .strictObject({
    address: TRANSFER_KEYS.transfer_address.describe(
      'Host IP address to which other nodes send the traffic of overlay networks. Empty means the same address as for transfers.',
    ),
    port: z
      .number()
      .int()
      .min(1)
      .max(65_535)
      .default(61_820)
      .describe('UDP port on which this node receives the encrypted traffic of overlay networks.'),
    service_dir: z
      .string()
      .regex(/^(\/.*)?$/, 'must be an absolute path')
      .default('')
      .describe(
        `Run directory of "quorated network-service". Empty means ${NETWORK_SERVICE_DIRS.run} under systemd. Without systemd, empty means that VMs get only port forwards.`,
      ),
    allow_fallback: z
      .boolean()
      .default(false)
      .describe(
        'Acknowledge that this node uses wireguard-go or has no overlay networks. This disables the health checks for both conditions.',
      ),
    namespace_pid: z
      .number()
      .int()
      .min(0)
      .default(0)
      .describe(
        "Run VMs in the network namespace of this process, where the network service must also run. The lab uses this setting. 0 means the daemon's own namespace.",
      ),
  })
  .prefault({});
