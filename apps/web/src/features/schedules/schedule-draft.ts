/** What somebody types to make or change a schedule, when it would run, and what the API is asked for. Pure. */

import type { Schedule } from '@quorate/core/api/schedules';
import { PutScheduleInputSchema } from '@quorate/core/api/schedules';
import { formatDuration, parseDurationMs } from '@quorate/core/config/duration';
import { nextTicks, type Timing, ticksOf } from '@quorate/core/schedules/ticks';
import type { FormRules } from '../../components/form/form-rules';
import {
  JOB_FORM,
  type JobDraft,
  type JobWish,
  KIND_EXAMPLES,
  newJobDraft,
  OTHER_KIND,
  pretty,
  toJobInput,
} from '../../components/jobs/job-draft';

export type ScheduleDraft = {
  readonly name: string;
  readonly way: 'cron' | 'every';
  readonly cron: string;
  readonly zone: string;
  /** "15m". */
  readonly every: string;
  readonly missed: Schedule['missed'];
  readonly overlap: Schedule['overlap'];
  readonly isPaused: boolean;
  readonly job: JobDraft;
};

export type ScheduleWish = {
  readonly name: string;
  readonly timing: { cron: string; zone: string } | { every: string };
  readonly job: JobWish & {
    readonly timeout?: string;
    readonly retry?: { attempts: number; first: string; factor: number; cap: string };
  };
  readonly missed: Schedule['missed'];
  readonly overlap: Schedule['overlap'];
  readonly isPaused: boolean;
  readonly ifMatch?: string;
};

/** `zone` is the one of the reader. */
export const newScheduleDraft = (zone: string): ScheduleDraft => ({
  name: '',
  way: 'cron',
  cron: '0 3 * * *',
  zone,
  every: '15m',
  missed: 'once',
  overlap: 'allow',
  isPaused: false,
  job: newJobDraft,
});

/** A schedule that there is, to be changed. */
export const draftOf = ({ name, timing, job, missed, overlap, isPaused }: Schedule, zone: string): ScheduleDraft => ({
  ...newScheduleDraft(zone),
  name,
  ...('cron' in timing
    ? { way: 'cron', cron: timing.cron, zone: timing.zone }
    : { way: 'every', every: formatDuration(timing.everyMs) }),
  missed,
  overlap,
  isPaused,
  job: {
    choice: job.kind in KIND_EXAMPLES ? job.kind : OTHER_KIND,
    otherKind: job.kind in KIND_EXAMPLES ? '' : job.kind,
    payload: pretty(job.payload),
    queue: job.queue,
    priority: String(job.priority),
    delay: '',
    replica: job.replica ?? '',
  },
});

/** The next times by the same arithmetic as the cluster's, or why there are none. */
export const previewTicks = (
  draft: ScheduleDraft,
  nowMs: number,
): { readonly at: readonly number[]; readonly problem: string | null } => {
  const timing = readTiming(draft);
  if (timing === null)
    return { at: [], problem: 'Enter a duration of at least one second, such as 30s, 15m, 6h or 7d.' };
  try {
    const at = nextTicks(ticksOf(timing, nowMs), nowMs, SHOWN);
    return { at, problem: at.length === 0 ? 'This cron expression does not match any date.' : null };
  } catch (error) {
    return { at: [], problem: error instanceof Error ? error.message : 'The cron expression is invalid.' };
  }
};

/**
 * Validates a schedule and builds its request.
 *
 * @param edited - The schedule that is being changed, or null. Its settings that the form does not show are kept.
 */
export const scheduleFormRules = (
  nowMs: number,
  edited: Schedule | null,
): FormRules<ScheduleDraft, ScheduleWish, typeof PutScheduleInputSchema> => ({
  schema: PutScheduleInputSchema,
  toInput: ({ name, way, cron, zone, every, job, missed, overlap, isPaused }) => ({
    name: name.trim(),
    timing: way === 'cron' ? { cron: cron.trim(), zone: zone.trim() } : { every: every.trim() },
    job: { ...toJobInput({ ...job, delay: '' }), ...keptOf(edited) },
    missed,
    overlap,
    isPaused,
    ...(edited ? { ifMatch: edited.etag } : {}),
  }),
  fields: { 'job.kind': 'job.otherKind', 'timing.cron': 'cron', 'timing.zone': 'zone', 'timing.every': 'every' },
  messages: {
    ...JOB_FORM.messages,
    name: 'Use lowercase letters, digits, ".", "_" or "-", and start with a letter or digit.',
  },
  check: (draft) => ({ ...JOB_FORM.check(draft), [draft.way]: previewTicks(draft, nowMs).problem }),
});

const SHOWN = 5;

const readTiming = ({ way, cron, zone, every }: ScheduleDraft): Timing | null => {
  if (way === 'cron') return { cron: cron.trim(), zone: zone.trim() };
  const everyMs = parseDurationMs(every.trim());
  return everyMs === null || everyMs < 1_000 ? null : { everyMs };
};

const keptOf = (edited: Schedule | null): Pick<ScheduleWish['job'], 'timeout' | 'retry'> => {
  if (edited === null) return {};
  const { timeoutMs, retry } = edited.job;
  return {
    ...(timeoutMs === null ? {} : { timeout: formatDuration(timeoutMs) }),
    ...(retry === null
      ? {}
      : {
          retry: {
            attempts: retry.attempts,
            first: formatDuration(retry.first),
            factor: retry.factor,
            cap: formatDuration(retry.cap),
          },
        }),
  };
};
