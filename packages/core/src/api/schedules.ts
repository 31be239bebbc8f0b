/** Jobs that come again: by a cron expression in a time zone, or at an interval. One run for each tick in the whole cluster. */

import { z } from 'zod';
import { DurationSchema } from '../config/duration';
import { currentErrorCode } from '../versions/legacy-names';
import { EnqueueJobSchema, JobIdSchema } from './jobs';
import { JsonSchema } from './json';
import { SearchSchema, TotalSchema } from './search';

export const ScheduleNameSchema = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9._-]{0,62}$/,
    'must be 1 to 63 lowercase letters, digits, ".", "_" or "-", starting with a letter or digit',
  );

/**
 * What happens with ticks that nobody was there for. `skip`: they are lost, the next one counts. `once`: one run makes up for all of them.
 * `all`: each runs, up to the newest hundred.
 */
export const MissedTicksSchema = z.enum(['skip', 'once', 'all']);

/** Exactly one of the two. */
export const ScheduleTimingSchema = z.union([
  z.strictObject({
    cron: z
      .string()
      .min(1)
      .max(128)
      .describe(
        'Cron expression with five fields (minute, hour, day, month, weekday), or six fields with seconds first. Example: "0 3 * * *".',
      ),
    zone: z.string().max(64).default('UTC').describe('Time zone of the cron expression, for example "Europe/Berlin".'),
  }),
  z.strictObject({
    every: DurationSchema.refine((ms) => ms >= 1_000, 'must be at least 1s').describe(
      'Interval between runs, at least 1s, counted from the time the schedule was created.',
    ),
  }),
]);

/** Changes with every change of a person, not with ticks; goes back as `ifMatch` (header If-Match). */
const etag = z.string().regex(/^[0-9]{1,20}$/);
const ifMatch = etag
  .optional()
  .describe(
    'The `etag` of the schedule as you last read it. If the schedule has changed since then, the request fails with STALE_EDIT.',
  );

/** The job that each tick makes. */
export const ScheduledJobSchema = EnqueueJobSchema.omit({
  delay: true,
  runAt: true,
  after: true,
  uniqueKey: true,
}).strict();

/** `PUT /v1/schedules/{name}`: makes it, or replaces it. */
export const PutScheduleInputSchema = z.object({
  name: ScheduleNameSchema,
  timing: ScheduleTimingSchema,
  job: ScheduledJobSchema,
  missed: MissedTicksSchema.default('once'),
  /** No tick while the job of the tick before is not over. */
  overlap: z.enum(['allow', 'skip']).default('allow'),
  isPaused: z.boolean().default(false),
  ifMatch,
});
export type PutSchedule = z.output<typeof PutScheduleInputSchema>;

export const ScheduleSchema = z.object({
  name: z.string(),
  timing: z.union([z.object({ cron: z.string(), zone: z.string() }), z.object({ everyMs: z.number().int() })]),
  job: z.object({
    kind: z.string(),
    queue: z.string(),
    priority: z.number().int(),
    replica: z.string().nullable(),
    payload: z.record(z.string(), JsonSchema),
    /** Of one attempt; null: that of the kind. */
    timeoutMs: z.number().nullable(),
    /** Milliseconds; null: that of the kind. */
    retry: z.object({ attempts: z.number().int(), first: z.number(), factor: z.number(), cap: z.number() }).nullable(),
  }),
  missed: MissedTicksSchema,
  overlap: z.enum(['allow', 'skip']),
  isPaused: z.boolean(),
  createdAt: z.string(),
  createdBy: z.string(),
  /** The next five ticks; empty while paused. */
  next: z.array(z.string()),
  /** The newest tick that made a job, and that job. */
  last: z.object({ at: z.string(), jobId: JobIdSchema }).nullable(),
  /** Ticks that made no job since it was made: missed, skipped for an overlap, or impossible. */
  missedTicks: z.number().int().nonnegative(),
  /** Why the newest tick could not make its job; null: it could. The schedule goes on with the next tick. */
  problem: z.object({ code: z.string().overwrite(currentErrorCode), message: z.string(), at: z.string() }).nullable(),
  etag,
});
export type Schedule = z.infer<typeof ScheduleSchema>;

export const ScheduleInputSchema = z.object({ name: ScheduleNameSchema });
/** Delete, pause, resume. */
export const ChangeScheduleInputSchema = z.object({ name: ScheduleNameSchema, ifMatch });
export type ChangeSchedule = z.output<typeof ChangeScheduleInputSchema>;
export const ScheduleOutputSchema = z.object({ schedule: ScheduleSchema });
export const ListSchedulesInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50),
  cursor: ScheduleNameSchema.optional(),
  search: SearchSchema,
});
export const ListSchedulesOutputSchema = z.object({
  schedules: z.array(ScheduleSchema),
  /** Names of those on this page whose record cannot be read: they do not tick; put them anew, or delete them. */
  unreadable: z.array(z.string()),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
