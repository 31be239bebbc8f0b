/** The request for a cluster shutdown. The `result` of its task is a `ClusterShutdown`. */
import * as z from 'zod';
import { DurationSchema } from '../text/duration';

export const StartShutdownInputSchema = z.strictObject({
  timeout: DurationSchema.refine((ms) => ms >= 10_000 && ms <= 3_600_000, 'must be between 10s and 1h')
    .prefault('5m')
    .describe('The time for all guests together, after which they are powered off.'),
  isEmergency: z
    .boolean()
    .default(false)
    .describe('For a UPS: continue after any failure and during other operations, and reject a cancellation.'),
});
export type StartShutdownInput = z.output<typeof StartShutdownInputSchema>;
