/** What somebody types to make or change a schedule, when it would run, and what the API is asked for. Pure. */
import type { Schedule } from '@quorate/core/api/schedules';
import { nextTicks, type Timing, ticksOf } from '@quorate/core/schedules/ticks';
import { type DraftProblems, type JobDraft, type JobWish, KIND_EXAMPLES, newJobDraft, OTHER_KIND, pretty, readJobDraft } from '../../components/jobs/job-draft';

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
  readonly job: JobWish & { readonly timeout?: string; readonly retry?: { attempts: number; first: string; factor: number; cap: string } };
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
  ...('cron' in timing ? { way: 'cron', cron: timing.cron, zone: timing.zone } : { way: 'every', every: msText(timing.everyMs) }),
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
export const previewTicks = (draft: ScheduleDraft, nowMs: number): { readonly at: readonly number[]; readonly problem: string | null } => {
  const timing = readTiming(draft);
  if (timing === null) return { at: [], problem: 'Enter a duration of at least one second, such as 30s, 15m, 6h or 7d.' };
  try {
    const at = nextTicks(ticksOf(timing, nowMs), nowMs, SHOWN);
    return { at, problem: at.length === 0 ? 'This cron expression does not match any date.' : null };
  } catch (error) {
    return { at: [], problem: error instanceof Error ? error.message : 'The cron expression is invalid.' };
  }
};

export type ScheduleProblems = { readonly name?: string; readonly timing?: string; readonly job: DraftProblems };

/** What to ask for, or what is wrong with each field. `edited` is the schedule that is changed: what the form does not show of it stays. */
export const readScheduleDraft = (
  draft: ScheduleDraft,
  { nowMs, edited }: { readonly nowMs: number; readonly edited: Schedule | null },
): { readonly ok: true; readonly wish: ScheduleWish } | { readonly ok: false; readonly problems: ScheduleProblems } => {
  const name = draft.name.trim();
  const job = readJobDraft({ ...draft.job, delay: '' });
  const { problem } = previewTicks(draft, nowMs);
  const isNamed = NAME.test(name);
  if (!job.ok || problem !== null || !isNamed)
    return {
      ok: false,
      problems: {
        ...(isNamed ? {} : { name: 'Use lowercase letters, digits, ".", "_" or "-", and start with a letter or digit.' }),
        ...(problem === null ? {} : { timing: problem }),
        job: job.ok ? {} : job.problems,
      },
    };
  const timing = draft.way === 'cron' ? { cron: draft.cron.trim(), zone: draft.zone.trim() } : { every: draft.every.trim() };
  const { missed, overlap, isPaused } = draft;
  return {
    ok: true,
    wish: { name, timing, job: { ...job.wish, ...keptOf(edited) }, missed, overlap, isPaused, ...(edited ? { ifMatch: edited.etag } : {}) },
  };
};

const SHOWN = 5;
const NAME = /^[a-z0-9][a-z0-9._-]{0,62}$/;

const readTiming = ({ way, cron, zone, every }: ScheduleDraft): Timing | null => {
  if (way === 'cron') return { cron: cron.trim(), zone: zone.trim() };
  const everyMs = msOf(every.trim());
  return everyMs === null || everyMs < 1_000 ? null : { everyMs };
};

const UNITS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** The duration of the core, which the page cannot load without its schemas; a test compares the two. */
export const msOf = (text: string): number | null => {
  const match = /^(\d{1,9})(ms|s|m|h|d)$/.exec(text);
  return match ? Number(match[1]) * UNITS[match[2] as keyof typeof UNITS] : null;
};

export const msText = (ms: number): string => {
  const unit = (['d', 'h', 'm', 's'] as const).find((one) => ms !== 0 && ms % UNITS[one] === 0);
  return unit ? `${ms / UNITS[unit]}${unit}` : `${ms}ms`;
};

const keptOf = (edited: Schedule | null): Pick<ScheduleWish['job'], 'timeout' | 'retry'> => {
  if (edited === null) return {};
  const { timeoutMs, retry } = edited.job;
  return {
    ...(timeoutMs === null ? {} : { timeout: msText(timeoutMs) }),
    ...(retry === null ? {} : { retry: { attempts: retry.attempts, first: msText(retry.first), factor: retry.factor, cap: msText(retry.cap) } }),
  };
};
