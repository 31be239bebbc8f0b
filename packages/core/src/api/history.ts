/** API schemas for the metrics history of VMs, hosts and storage pools. `history-metrics.ts` lists the metrics. */
import * as z from 'zod';
import { DurationSchema } from '../text/duration';
import { HISTORY_DAYS, VM_METRICS, type VmMetricId } from './history-metrics';

export const HISTORY_POINTS_MAX = 720;

const SubjectNameSchema = z.string().min(1).max(253);

const HistoryPeriodSchema = z.object({
  span: DurationSchema.refine(
    (ms) => ms >= 60_000 && ms <= HISTORY_DAYS * 86_400_000,
    `must be between 1m and ${HISTORY_DAYS}d`,
  )
    .prefault('24h')
    .describe('Length of the time range that ends at `until`, for example "90m", "24h" or "365d".'),
  until: z
    .string()
    .max(40)
    .regex(
      /^\d{4}-\d\d-\d\dT.+(?:Z|[+-]\d\d:\d\d)$/,
      'must be a timestamp with a time zone, for example 2026-11-21T14:00Z',
    )
    .refine((text) => Date.parse(text) > 0, 'must be a valid date and time')
    .optional()
    .describe('End of the time range (ISO 8601). Default: now.'),
});

export const HistoryRangeSchema = HistoryPeriodSchema.extend({
  points: z
    .number()
    .int()
    .min(10)
    .max(HISTORY_POINTS_MAX)
    .default(360)
    .describe('Maximum number of data points. Older data has a lower resolution, and therefore fewer points.'),
});
export type HistoryRange = z.output<typeof HistoryRangeSchema>;

export const HistoryInputSchema = HistoryRangeSchema.extend({ name: SubjectNameSchema });
export type HistoryInput = z.output<typeof HistoryInputSchema>;

export const PoolHistoryInputSchema = HistoryInputSchema.extend({
  node: SubjectNameSchema.optional().describe(
    'Return the storage of this node only. Default: the whole pool, which is the sum of all nodes unless it is shared.',
  ),
});
export type PoolHistoryInput = z.output<typeof PoolHistoryInputSchema>;

/** Why the responding replica has no history, as a sentence for users. Null if it has one. */
const OffReasonSchema = z.string().nullable();

const StepValuesSchema = z.array(z.number().nullable());

export const HistoryOutputSchema = z.object({
  offReason: OffReasonSchema,
  /** The start of the first step, in ISO 8601 format (UTC). */
  from: z.string(),
  stepSeconds: z.number().int(),
  count: z.number().int(),
  /**
   * The average and the highest 10-second sample of each step by metric ID, oldest first. Each array has `count`
   * entries. A value is null if nothing was measured in that step. The object is empty if the history is off.
   */
  series: z.record(z.string(), z.object({ average: StepValuesSchema, maximum: StepValuesSchema })),
  /** The hosts on which the values were measured, such as those on which a VM ran. Absent if the history is off. */
  hosts: z.array(z.string()).optional(),
});
export type HistoryOutput = z.infer<typeof HistoryOutputSchema>;

export const BusiestVmsInputSchema = HistoryPeriodSchema.extend({
  name: SubjectNameSchema,
  by: z
    .enum(VM_METRICS.map(({ id }) => id) as [VmMetricId, ...VmMetricId[]])
    .default('cpuCores')
    .describe('The metric by which the VMs are ranked.'),
  limit: z.number().int().min(1).max(100).default(10).describe('Maximum number of VMs.'),
});
export type BusiestVmsInput = z.output<typeof BusiestVmsInputSchema>;

export const BusiestVmsOutputSchema = z.object({
  offReason: OffReasonSchema,
  /** The period that was evaluated (ISO 8601). It is the requested period, extended to whole stored steps. */
  from: z.string(),
  until: z.string(),
  /** The VMs that ran on the host in the period, ordered by `average` multiplied by `seconds`, highest first. */
  vms: z.array(
    z.object({
      id: z.string(),
      /** The VM's current name, or its last name if it was deleted. */
      name: z.string(),
      isDeleted: z.boolean(),
      /** How long the VM ran on this host in the period. */
      seconds: z.number(),
      /** The values for the time on this host, by metric ID. A metric that was never measured is absent. */
      metrics: z.record(z.string(), z.object({ average: z.number(), maximum: z.number() })),
    }),
  ),
});
export type BusiestVmsOutput = z.infer<typeof BusiestVmsOutputSchema>;

/** The current load of the hosts. It is available even if the history is off. */
export const HostLoadOutputSchema = z.object({
  /** Nodes and replicas, ordered by name. A host that has not reported in the last three minutes is omitted. */
  hosts: z.array(
    z.object({
      name: z.string(),
      /** When the host reported the values, in ISO 8601 format. */
      at: z.string(),
      /** The averages of up to one minute, by host metric ID. A metric that the host cannot measure is absent. */
      metrics: z.record(z.string(), z.number()),
    }),
  ),
});
export type HostLoadOutput = z.infer<typeof HostLoadOutputSchema>;
