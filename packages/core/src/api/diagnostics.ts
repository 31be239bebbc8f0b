/**
 * API schemas for inspecting all hosts through any replica: current host stats, metrics history, logs and the debug
 * bundle.
 */
import * as z from 'zod';
import { DiskSchema } from '../cluster/disk';
import { MemberNameSchema } from '../cluster/member';
import { nodeCall } from '../nodes/link';

/** The resource usage of a process. `cpuPercent` is relative to one CPU. */
const ProcessSchema = z.object({ cpuPercent: z.number(), residentBytes: z.number() });

export const HostStatsSchema = z.object({
  hostName: z.string(),
  /** The kernel version, the CPU architecture and the Node.js version. */
  system: z.string(),
  uptimeSeconds: z.number(),
  /**
   * `busyPercent` is the usage of all CPUs since the previous sample, or over a short interval. `load` is the
   * one-minute load average.
   */
  cpu: z.object({ count: z.number().int(), busyPercent: z.number(), load: z.number() }),
  memory: z.object({ totalBytes: z.number(), availableBytes: z.number() }),
  daemon: ProcessSchema,
  /** Null if etcd is not running, or if the operating system does not report its usage. */
  etcd: ProcessSchema.nullable(),
  disks: z.array(DiskSchema),
  /** The round-trip times from this host to the other replicas. `ms` is null for an unreachable replica. */
  roundTrips: z.array(z.object({ to: z.string(), ms: z.number().nullable() })),
  /** How far this host's clock is ahead of the cluster time. */
  clockOffsetMs: z.number(),
});
export type HostStats = z.infer<typeof HostStatsSchema>;

/**
 * The stats of each host. Each entry has either `vitals` (the stats) or a `problem` that explains why they are missing.
 */
export const HostsOutputSchema = z.object({
  hosts: z.array(z.object({ replica: z.string(), vitals: HostStatsSchema.nullable(), problem: z.string().nullable() })),
});
export type HostsOutput = z.infer<typeof HostsOutputSchema>;

/** One value per step for each metric ID, oldest first. A value is null if nothing was measured in that step. */
const TrendValuesSchema = z.record(z.string(), z.array(z.number().nullable()));
export type TrendValues = z.infer<typeof TrendValuesSchema>;

/** The metrics history. Each replica has either `metrics` or a `problem` that explains why they are missing. */
export const TrendsOutputSchema = z.object({
  /** The start of the first step, in ISO 8601 format (UTC). */
  from: z.string(),
  stepSeconds: z.number().int(),
  count: z.number().int(),
  replicas: z.array(
    z.object({ replica: z.string(), metrics: TrendValuesSchema.nullable(), problem: z.string().nullable() }),
  ),
});
export type TrendsOutput = z.infer<typeof TrendsOutputSchema>;

export const VISIBLE_LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
export const LOG_LINES_MAX = 1_000;

export const LogQuerySchema = z.object({
  source: z
    .enum(['daemon', 'etcd', 'agent'])
    .default('daemon')
    .describe('Log source: the quorated daemon, the most recent etcd process on the replica, or the node agent.'),
  level: z.enum(VISIBLE_LOG_LEVELS).default('debug').describe('Minimum log level.'),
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

/** One log line. `facts` holds the line's additional fields as name=value pairs. */
const LogLineSchema = z.object({
  id: z.string(),
  at: z.string(),
  level: z.enum(VISIBLE_LOG_LEVELS),
  message: z.string(),
  facts: z.string(),
});
export type LogLine = z.infer<typeof LogLineSchema>;

export const ReadLogOutputSchema = z.object({
  /** The matching lines, oldest first. */
  lines: z.array(LogLineSchema),
  cursor: z.string(),
  /**
   * True if lines between `after` and these lines may be missing, because the buffer or the limit was exceeded or the
   * process has restarted.
   */
  hasGap: z.boolean(),
});
export type ReadLogOutput = z.infer<typeof ReadLogOutputSchema>;

/** Returns recent log lines of an agent. */
export const nodeLogCall = nodeCall('node.log', LogQuerySchema, ReadLogOutputSchema);

/**
 * A debug bundle. `parts` holds API responses by name, and `missing` holds the reason for each part that could not be
 * collected.
 */
export const DebugBundleSchema = z.object({
  takenAt: z.string(),
  takenBy: z.string(),
  parts: z.record(z.string(), z.unknown()),
  missing: z.record(z.string(), z.string()),
});
export type DebugBundle = z.infer<typeof DebugBundleSchema>;
