/** A look into the hosts of a cluster through any of its replicas: how they are now and were over weeks, and the end of their logs. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { DurationSchema } from '../config/duration';
import { DiskSchema } from '../health/disk';
import { TREND_DAYS } from '../health/trend-figures';

/** Percent of one processor. */
const ProcessSchema = z.object({ cpuPercent: z.number(), residentBytes: z.number() });

export const VitalsSchema = z.object({
  hostName: z.string(),
  /** Kernel, architecture, Node.js. */
  system: z.string(),
  uptimeSeconds: z.number(),
  /** `busyPercent`: of all processors, since the look before or for a moment. `load`: of the last minute. */
  cpu: z.object({ count: z.number().int(), busyPercent: z.number(), load: z.number() }),
  memory: z.object({ totalBytes: z.number(), availableBytes: z.number() }),
  daemon: ProcessSchema,
  /** Null: it does not run, or the system does not tell. */
  etcd: ProcessSchema.nullable(),
  disks: z.array(DiskSchema),
  /** From this host to the other replicas; null: it does not hear of that one. */
  roundTrips: z.array(z.object({ to: z.string(), ms: z.number().nullable() })),
  /** By so much its clock is ahead of the time of the cluster. */
  clockOffsetMs: z.number(),
});
export type Vitals = z.infer<typeof VitalsSchema>;

/** Either `vitals`, or why there are none. */
export const HostsOutputSchema = z.object({
  hosts: z.array(z.object({ replica: z.string(), vitals: VitalsSchema.nullable(), problem: z.string().nullable() })),
});
export type HostsOutput = z.infer<typeof HostsOutputSchema>;

const TREND_POINTS_MAX = 720;

export const TrendsInputSchema = z.object({
  span: DurationSchema.refine(
    (ms) => ms >= 60_000 && ms <= TREND_DAYS * 86_400_000,
    `must be between 1m and ${TREND_DAYS}d`,
  )
    .prefault('24h')
    .describe('Length of the time range that ends at `until`, for example "90m", "24h" or "30d".'),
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
  points: z
    .number()
    .int()
    .min(10)
    .max(TREND_POINTS_MAX)
    .default(360)
    .describe('Maximum number of data points. The interval between points is a whole number of minutes.'),
});
export type TrendsInput = z.output<typeof TrendsInputSchema>;

/** What one replica asks of another: `count` steps, from a minute since 1970 on. */
export const TrendGridSchema = z
  .object({
    firstMinute: z.number().int().min(0),
    stepMinutes: z.number().int().min(1),
    count: z.number().int().min(1).max(TREND_POINTS_MAX),
  })
  .refine(
    ({ stepMinutes, count }) => stepMinutes * count <= 2 * TREND_DAYS * 1_440,
    'the time range exceeds the retention period of the metrics',
  );
export type TrendGrid = z.infer<typeof TrendGridSchema>;

/** By figure, one value a step, oldest first; null: nothing was measured then. */
export const TrendValuesSchema = z.record(z.string(), z.array(z.number().nullable()));
export type TrendValues = z.infer<typeof TrendValuesSchema>;

/** Of each replica either `metrics`, or why there are none. */
export const TrendsOutputSchema = z.object({
  /** Start of the first step, ISO 8601, UTC. */
  from: z.string(),
  stepSeconds: z.number().int(),
  count: z.number().int(),
  replicas: z.array(
    z.object({ replica: z.string(), metrics: TrendValuesSchema.nullable(), problem: z.string().nullable() }),
  ),
});
export type TrendsOutput = z.infer<typeof TrendsOutputSchema>;

export const SHOWN_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
export const LOG_LINES_MAX = 1_000;

export const LogQuerySchema = z.object({
  source: z
    .enum(['daemon', 'etcd'])
    .default('daemon')
    .describe('Log source: the quorated daemon, or the most recent etcd process on the replica.'),
  level: z.enum(SHOWN_LEVELS).default('debug').describe('Minimum log level.'),
  text: z.string().min(1).max(128).optional().describe('Return only lines that contain this text (case-insensitive).'),
  limit: z
    .number()
    .int()
    .min(1)
    .max(LOG_LINES_MAX)
    .default(200)
    .describe('Maximum number of lines, counted from the end of the log.'),
  after: z
    .string()
    .max(64)
    .optional()
    .describe('The `cursor` value from the previous response. Only newer lines are returned.'),
});
export type LogQuery = z.output<typeof LogQuerySchema>;
export const ReadLogInputSchema = LogQuerySchema.extend({ replica: MemberNameSchema });

/** `facts`: what else the line says, as name=value. */
const LogLineSchema = z.object({
  id: z.string(),
  at: z.string(),
  level: z.enum(SHOWN_LEVELS),
  message: z.string(),
  facts: z.string(),
});
export type LogLine = z.infer<typeof LogLineSchema>;

export const ReadLogOutputSchema = z.object({
  /** Oldest first. */
  lines: z.array(LogLineSchema),
  cursor: z.string(),
  /** Lines between `after` and these may be missing: more came than are kept or wanted, or the process is another. */
  hasGap: z.boolean(),
});
export type ReadLogOutput = z.infer<typeof ReadLogOutputSchema>;

/** `parts`: answers of the API, by name. `missing`: why a part is not in it. */
export const DebugBundleSchema = z.object({
  takenAt: z.string(),
  takenBy: z.string(),
  parts: z.record(z.string(), z.unknown()),
  missing: z.record(z.string(), z.string()),
});
export type DebugBundle = z.infer<typeof DebugBundleSchema>;
