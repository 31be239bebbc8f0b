/** The `history` section of the configuration. */
import * as z from 'zod';

export const HistoryConfigSchema = z.strictObject({
  enabled: z
    .boolean()
    .default(true)
    .describe('Keep a year of metrics of VMs, hosts and storage pools in the data directory of this replica.'),
  max_bytes: z
    .number()
    .int()
    .min(16_777_216)
    .default(8_589_934_592)
    .describe(
      'Maximum size of the metrics history, in bytes. A VM uses less than 1 MiB. Above the limit, the oldest metrics are deleted.',
    ),
});
