/** The requests and responses of a cluster shutdown. */
import { z } from 'zod';
import { ClusterShutdownSchema } from '../hosts/shutdown';
import { DurationSchema } from '../text/duration';

export const GetShutdownOutputSchema = z.object({
  shutdown: ClusterShutdownSchema.nullable().describe(
    'Null if the cluster has not been shut down since its creation or restore.',
  ),
});

export const StartShutdownInputSchema = z.strictObject({
  timeout: DurationSchema.refine((ms) => ms >= 10_000 && ms <= 3_600_000, 'must be between 10s and 1h')
    .prefault('5m')
    .describe('The time for all guests together, after which they are powered off.'),
  isEmergency: z
    .boolean()
    .default(false)
    .describe('For a UPS: continue after any failure and during other host operations, and reject a cancellation.'),
});
export type StartShutdownInput = z.output<typeof StartShutdownInputSchema>;

export const CancelShutdownInputSchema = z.strictObject({
  id: z
    .string()
    .regex(/^[0-9a-f]{16}$/)
    .describe('The ID of the shutdown.'),
});
