/** The values of the schedule form, the preview of its run times, and its conversion to API input. */

import { listSecretFields, toScheduleInput } from '@quorate/core/api/schedule-input';
import type { Schedule } from '@quorate/core/api/schedules';
import { PutScheduleInputSchema } from '@quorate/core/api/schedules';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { createTicks, nextTicks, type Timing } from '@quorate/core/schedules/ticks';
import { formatDuration } from '@quorate/core/text/duration';
import { parseJobDurationMs } from '@quorate/core/text/job-duration';
import type { FormRules } from '../../components/form/form-rules';
import {
  formatJson,
  JOB_FORM,
  type JobDraft,
  type JobRequest,
  KIND_EXAMPLES,
  newJobDraft,
  OTHER_KIND,
  toJobInput,
} from '../../components/jobs/job-draft';
import { type Edit, rebaseEdit, type Versions } from '../../lib/edit';

export type ScheduleDraft = {
  readonly name: string;
  /** The type of timing: a cron expression or a fixed interval. */
  readonly timingType: 'cron' | 'every';
  readonly cron: string;
  readonly zone: string;
  /** The interval, for example "15m". */
  readonly every: string;
  readonly missed: Schedule['missed'];
  readonly overlap: Schedule['overlap'];
  readonly isPaused: boolean;
  readonly job: JobDraft;
};

/** The fields of `schedules.put` that the form shows. */
export type ScheduleRequest = {
  readonly name: string;
  readonly timing: { cron: string; zone: string } | { every: string };
  readonly job: JobRequest;
  readonly missed: Schedule['missed'];
  readonly overlap: Schedule['overlap'];
  readonly isPaused: boolean;
};

/** Returns the default form values. `zone` is the user's time zone. */
export const newScheduleDraft = (zone: string): ScheduleDraft => ({
  name: '',
  timingType: 'cron',
  cron: '0 3 * * *',
  zone,
  every: '15m',
  missed: 'once',
  overlap: 'allow',
  isPaused: false,
  job: newJobDraft,
});

export const toScheduleDraft = (
  { name, timing, job, missed, overlap, isPaused }: Schedule,
  zone: string,
): ScheduleDraft => ({
  ...newScheduleDraft(zone),
  name,
  ...('cron' in timing
    ? { timingType: 'cron', cron: timing.cron, zone: timing.zone }
    : { timingType: 'every', every: formatDuration(timing.everyMs) }),
  missed,
  overlap,
  isPaused,
  job: {
    choice: job.kind in KIND_EXAMPLES ? job.kind : OTHER_KIND,
    otherKind: job.kind in KIND_EXAMPLES ? '' : job.kind,
    payload: formatJson(job.payload),
    queue: job.queue,
    priority: String(job.priority),
    delay: '',
    replica: job.replica ?? '',
  },
});

/**
 * Returns the next run times in Unix milliseconds, or the reason why there are none, by form field. It uses the same calculation as
 * the cluster.
 */
export const previewTicks = (
  draft: ScheduleDraft,
  nowMs: number,
): { readonly at: readonly number[]; readonly problems: Partial<Record<'cron' | 'zone' | 'every', string>> } => {
  const timing = parseTiming(draft);
  if (timing === null)
    return { at: [], problems: { every: 'Enter a duration of at least one second, such as 30s, 15m, 6h or 7d.' } };
  if ('zone' in timing && tryOrNull(() => new Intl.DateTimeFormat('en', { timeZone: timing.zone })) === null)
    return { at: [], problems: { zone: 'Enter a time zone such as Europe/Berlin, America/New_York or UTC.' } };
  try {
    const at = nextTicks(createTicks(timing, nowMs), nowMs, PREVIEW_COUNT);
    return { at, problems: at.length === 0 ? { cron: 'This cron expression does not match any date.' } : {} };
  } catch (error) {
    return {
      at: [],
      problems: { [draft.timingType]: error instanceof Error ? error.message : 'The cron expression is invalid.' },
    };
  }
};

/** Validates a schedule and builds its request. */
export const scheduleFormRules = (
  nowMs: number,
): FormRules<ScheduleDraft, ScheduleRequest, typeof PutScheduleInputSchema> => ({
  schema: PutScheduleInputSchema,
  toInput: ({ name, timingType, cron, zone, every, job, missed, overlap, isPaused }) => ({
    name: name.trim(),
    timing: timingType === 'cron' ? { cron: cron.trim(), zone: zone.trim() } : { every: every.trim() },
    job: toJobInput({ ...job, delay: '' }),
    missed,
    overlap,
    isPaused,
  }),
  fields: { 'job.kind': 'job.otherKind', 'timing.cron': 'cron', 'timing.zone': 'zone', 'timing.every': 'every' },
  messages: {
    ...JOB_FORM.messages,
    name: 'Use letters, digits, ".", "_", ":" or "-", and start with a letter or digit.',
  },
  check: (draft) => ({ ...JOB_FORM.check(draft), ...previewTicks(draft, nowMs).problems }),
});

/** Builds the request of an edit. It keeps what the form does not show, and what the user has not changed. */
export const toEditRequest = (edit: Edit<ScheduleRequest>, versions: Versions<Schedule>) => {
  const { base, fields } = rebaseEdit(edit, versions, toScheduleInput);
  const secrets = listSecretFields(base.job.payload, fields.job.payload);
  return { ...fields, job: { ...fields.job, secrets }, ifMatch: base.etag };
};

const PREVIEW_COUNT = 5;

const parseTiming = ({ timingType, cron, zone, every }: ScheduleDraft): Timing | null => {
  if (timingType === 'cron') return { cron: cron.trim(), zone: zone.trim() };
  const everyMs = parseJobDurationMs(every.trim());
  return everyMs === null || everyMs < 1_000 ? null : { everyMs };
};
