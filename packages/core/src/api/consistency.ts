/**
 * Shared API fields for read consistency. A `confirmed` read is linearizable. A `local` read uses only one replica,
 * works without quorum, and reports how stale it may be.
 */
import * as z from 'zod';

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
