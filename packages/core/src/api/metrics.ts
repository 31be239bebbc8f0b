/** Figures over time, as one replica measured them: kept in its memory, gone with its process. */
import { z } from 'zod';
import { MemberIdSchema } from '../cluster/member';

/** Seconds between points: fine ones of the last half hour, coarse ones of the last day. */
export const METRICS_STEPS = {
  fine: { stepSeconds: 5, points: 360 },
  coarse: { stepSeconds: 60, points: 1_440 },
} as const;

export const MetricsInputSchema = z.object({
  span: z
    .enum(['30m', '24h'])
    .default('30m')
    .describe('Time range: the last 30 minutes at 5-second resolution, or the last 24 hours at 1-minute resolution.'),
});

export const MetricsPointSchema = z.object({
  /** Start of the interval, ISO 8601, UTC. */
  at: z.string(),
  /** Acknowledged writes of this replica in the interval, and how long they took; null when there were none. */
  writes: z.object({ count: z.number().int(), p50Ms: z.number(), p99Ms: z.number() }).nullable(),
  /** A read that the cluster confirmed, milliseconds; null when it failed. */
  confirmedReadMs: z.number().nullable(),
  /** Mean of this member's disk syncs, milliseconds; null when there were none. */
  fsyncMs: z.number().nullable(),
  /** Entries behind the leader, by member id; members that were not heard are absent. */
  lag: z.record(MemberIdSchema, z.number().int()),
  dbSizeBytes: z.number().int().nullable(),
  dbInUseBytes: z.number().int().nullable(),
  leaderId: MemberIdSchema.nullable(),
  /** Jobs that this replica took in, ended and ran; null from a replica that does not tell. */
  jobs: z
    .object({
      enqueued: z.number().int(),
      succeeded: z.number().int(),
      /** For good: their attempts are used up. */
      failed: z.number().int(),
      /** From the moment a job might begin to the moment it began; null when none began. */
      pickupP50Ms: z.number().nullable(),
      pickupP99Ms: z.number().nullable(),
      /** The most that ran at once. */
      running: z.number().int(),
    })
    .nullable()
    .default(null),
});
export type MetricsPoint = z.infer<typeof MetricsPointSchema>;

/** `GET /v1/metrics`: oldest first. */
export const MetricsOutputSchema = z.object({
  /** The replica that measured. */
  replica: z.string(),
  stepSeconds: z.number().int(),
  quotaBytes: z.number().int(),
  points: z.array(MetricsPointSchema),
});
export type MetricsOutput = z.infer<typeof MetricsOutputSchema>;
