/** A look into the hosts of a cluster through any of its replicas: how they are now, and the end of their logs. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { DiskSchema } from '../health/disk';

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

export const SHOWN_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
export const LOG_LINES_MAX = 1_000;

export const LogQuerySchema = z.object({
  source: z.enum(['daemon', 'etcd']).default('daemon').describe('Whose log: that of quorated, or that of the etcd that runs there, or ran last.'),
  level: z.enum(SHOWN_LEVELS).default('debug').describe('The least severe that is wanted.'),
  text: z.string().min(1).max(128).optional().describe('Only lines that contain this, in whatever case.'),
  limit: z.number().int().min(1).max(LOG_LINES_MAX).default(200).describe('The newest so many.'),
  after: z.string().max(64).optional().describe('`cursor` of the answer before: only what came since.'),
});
export type LogQuery = z.output<typeof LogQuerySchema>;
export const ReadLogInputSchema = LogQuerySchema.extend({ replica: MemberNameSchema });

/** `facts`: what else the line says, as name=value. */
const LogLineSchema = z.object({ id: z.string(), at: z.string(), level: z.enum(SHOWN_LEVELS), message: z.string(), facts: z.string() });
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
