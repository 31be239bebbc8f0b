/** Reads that the cluster confirms, and reads from one replica alone, which work without a quorum and say how old they may be. */
import { z } from 'zod';

export const ConsistencySchema = z
  .enum(['confirmed', 'local'])
  .optional()
  .describe('`confirmed`, the default: with everything that was acknowledged before. `local`: as this replica has it, also without a quorum; see `maxAgeMs`.');
export type Consistency = z.infer<typeof ConsistencySchema>;

export const MaxAgeSchema = z
  .number()
  .nullable()
  .optional()
  .describe('Of a local read: what was acknowledged more than so many milliseconds before the call is in it. Null: nobody knows how old it is.');
