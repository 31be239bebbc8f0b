/** The messages with which replicas collect metrics from nodes and from each other, and fill gaps in their history. */
import * as z from 'zod';
import { nodeCall } from '../nodes/link';

/** How many finished minutes a host keeps in memory for replicas that could not collect them in time. */
export const RECENT_MINUTES = 10;
export const MAX_REPORTED_SUBJECTS = 2_000;
export const MAX_COPIED_STEPS = 200;

/** A summary of `@quorate/kit/metric-summary` with up to 32 metrics, in base64. */
const SummarySchema = z.string().max(428);
const MinuteSchema = z
  .number()
  .int()
  .min(0)
  .max(2 ** 31);

/** With 0 minutes, the response contains only the current load. */
const RecentMetricsInputSchema = z.object({ minutes: z.number().int().min(0).max(RECENT_MINUTES) });

/** What one host has measured in its last finished minutes. */
export const RecentMetricsSchema = z.object({
  /** The time on the clock that numbered the minutes, in Unix milliseconds. */
  nowMs: z
    .number()
    .min(0)
    .max(2 ** 47),
  /** The host's metrics in about the last minute, or null before its first sample. */
  load: SummarySchema.nullable(),
  minutes: z
    .array(
      z.object({
        /** Minutes since the Unix epoch. */
        minute: MinuteSchema,
        /** Pairs of a subject and its summary. A subject is `host`, `replica` or the ID of a VM. */
        summaries: z.array(z.tuple([z.string().max(64), SummarySchema])).max(MAX_REPORTED_SUBJECTS),
      }),
    )
    .max(RECENT_MINUTES),
});
export type RecentMetrics = z.infer<typeof RecentMetricsSchema>;

export const historyCalls = { recent: nodeCall('history.recent', RecentMetricsInputSchema, RecentMetricsSchema) };

/** For each stored step: its length, its first minute, and the number of minutes that all its rows contain. */
export const HistoryDigestSchema = z.object({ steps: z.array(z.tuple([z.number(), MinuteSchema, z.number()])) });
export type HistoryDigest = z.infer<typeof HistoryDigestSchema>;

/** Requests the rows of the steps that start at `starts`. `after` is the cursor within the first of them. */
const HistoryRowsInputSchema = z.object({
  stepMinutes: z.number().int().min(1),
  starts: z.array(MinuteSchema).min(1).max(MAX_COPIED_STEPS),
  after: z.number().int().min(0),
});
export type HistoryRowsInput = z.infer<typeof HistoryRowsInputSchema>;

/** A request from one replica to another. */
export const HistoryRequestSchema = z.discriminatedUnion('kind', [
  RecentMetricsInputSchema.extend({ kind: z.literal('recent') }),
  z.object({ kind: z.literal('digest') }),
  HistoryRowsInputSchema.extend({ kind: z.literal('rows') }),
]);
export type HistoryRequest = z.infer<typeof HistoryRequestSchema>;

const HistoryRowSchema = z.object({
  kind: z.enum(['vm', 'host', 'replica', 'pool']),
  subject: z.string(),
  /** The host on which the subject was measured. It is empty for a pool as a whole. */
  host: z.string(),
  /** The name to show if the subject no longer exists. */
  name: z.string(),
  /** The first minute of the step. */
  start: MinuteSchema,
  /** The number of measured minutes in the step. */
  minutes: z.number().int().min(1),
  summary: SummarySchema,
});
export type HistoryRow = z.infer<typeof HistoryRowSchema>;

/** One page of rows. The first `finishedSteps` steps are complete, and the next one continues at `after`. */
export const HistoryRowsSchema = z.object({
  rows: z.array(HistoryRowSchema),
  finishedSteps: z.number().int().min(0),
  after: z.number().int().min(0),
});
export type HistoryRows = z.infer<typeof HistoryRowsSchema>;
