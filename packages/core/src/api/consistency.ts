/** Reads that the cluster confirms, and reads from one replica alone, which work without a quorum and say how old they may be. */
import { z } from 'zod';

export const ConsistencySchema = z
  .enum(['confirmed', 'local'])
  .optional()
  .describe(
    'Read consistency. `confirmed` (the default) includes every acknowledged write. `local` reads from this replica only, works without quorum and may be stale (see `maxAgeMs`).',
  );
export type Consistency = z.infer<typeof ConsistencySchema>;

export const MaxAgeSchema = z
  .number()
  .nullable()
  .optional()
  .describe(
    'Maximum staleness of a local read, in milliseconds. The response includes every acknowledged write that is older than this value. Null if the staleness is unknown.',
  );
