/** The configuration keys for transfers between nodes. */
import * as z from 'zod';

/** The keys in the section `node`. */
export const TRANSFER_KEYS = {
  transfer_address: z
    .string()
    .refine(
      (host) => host === '' || (z.union([z.ipv4(), z.ipv6()]).safeParse(host).success && /[^0.:]/.test(host)),
      'must be one IP address of this host',
    )
    .default('')
    .describe(
      'Host IP address on which other nodes reach this node for migrations, images and VM backups. Empty means the address from which this node connects to the replicas.',
    ),
  transfer_ports: z
    .string()
    .refine((ports) => {
      const [first = 0, last = 0] = ports.split('-').map(Number);
      return ports === '' || (/^\d+-\d+$/.test(ports) && first >= 1_024 && first < last && last <= 65_535);
    }, 'must be a range of at least two ports from 1024 to 65535, for example 61000-61099')
    .default('61000-61099')
    .describe(
      'TCP ports on which this node listens during transfers between nodes. If the range is empty or unreachable, a replica relays the data.',
    ),
  max_migrations: z
    .number()
    .int()
    .min(1)
    .max(32)
    .default(2)
    .describe('Maximum number of concurrent migrations from or to this node. Further migrations wait.'),
  migration_bytes_per_second: z
    .number()
    .int()
    .refine((rate) => rate === 0 || rate >= 2 ** 20, 'must be 0 or at least 1048576 (1 MiB)')
    .default(0)
    .describe('Bandwidth limit of each migration from or to this node, in bytes per second. 0 means no limit.'),
};
