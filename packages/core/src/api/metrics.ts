/**
 * API schemas for the recent metrics of one replica. The replica keeps them in memory, so they are lost when it
 * restarts.
 */
import { z } from 'zod';
import { MemberIdSchema } from '../cluster/member';

/** The two resolutions of the metrics: `fine` covers the last 30 minutes, and `coarse` covers the last day. */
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
  /** The start of the interval, in ISO 8601 format (UTC). */
  at: z.string(),
  /**
   * The number and latency of the writes that this replica acknowledged in the interval, or null if there were none.
   */
  writes: z.object({ count: z.number().int(), p50Ms: z.number(), p99Ms: z.number() }).nullable(),
  /** The latency of a linearizable read, or null if the read failed. */
  confirmedReadMs: z.number().nullable(),
  /** The mean fsync latency of this replica's etcd member, or null if there were no syncs. */
  fsyncMs: z.number().nullable(),
  /**
   * The number of Raft entries by which each member lags behind the leader, by member ID. Unreachable members are
   * omitted.
   */
  lag: z.record(MemberIdSchema, z.number().int()),
  dbSizeBytes: z.number().int().nullable(),
  dbInUseBytes: z.number().int().nullable(),
  leaderId: MemberIdSchema.nullable(),
  /** The jobs that this replica enqueued, finished and ran. Null if the replica does not report job metrics. */
  jobs: z
    .object({
      enqueued: z.number().int(),
      succeeded: z.number().int(),
      /** The number of jobs that failed permanently, with no attempts left. */
      failed: z.number().int(),
      /** The delay from when a job was ready until it started, or null if no job started. */
      pickupP50Ms: z.number().nullable(),
      pickupP99Ms: z.number().nullable(),
      /** The highest number of jobs that ran concurrently. */
      running: z.number().int(),
    })
    .nullable()
    .default(null),
});
export type MetricsPoint = z.infer<typeof MetricsPointSchema>;

/** `GET /v1/metrics`: the data points, oldest first. */
export const MetricsOutputSchema = z.object({
  /** The replica that measured the metrics. */
  replica: z.string(),
  stepSeconds: z.number().int(),
  quotaBytes: z.number().int(),
  points: z.array(MetricsPointSchema),
});
export type MetricsOutput = z.infer<typeof MetricsOutputSchema>;
