/** What people ask of schedules: make, look, change, remove, run now. */

import type { Job } from '@quorate/core/api/jobs';
import type {
  ChangeSchedule,
  ListSchedulesInputSchema,
  ListSchedulesOutputSchema,
  PutSchedule,
  Schedule,
} from '@quorate/core/api/schedules';
import { firstWhere, searchFor, searchTextOf } from '@quorate/core/api/search';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { type JobCaller, requireChangeKind, requireCreateJob } from '@quorate/core/jobs/job-access';
import { shownPayload } from '@quorate/core/jobs/payload-secrets';
import { nextTicks, ticksOf } from '@quorate/core/schedules/ticks';
import type { Clock } from '@quorate/kit/clock';
import { rememberEach } from '@quorate/kit/remember';
import type { z } from 'zod';
import type { Stored } from '../../../platform/store/records';
import type { Change } from '../../../platform/store/txn';
import type { JobMaker } from '../queue/job-maker';
import { jobOf, makerOf, type RequireReplica } from './ports';
import type { FoundSchedule, ScheduleRow, SchedulesStore } from './store';

type SchedulesDeps = {
  readonly store: Pick<SchedulesStore, 'all' | 'find' | 'put' | 'remove' | 'count'>;
  readonly jobs: Pick<JobMaker, 'prepare' | 'enqueue' | 'isSamePayload'>;
  readonly requireReplica: RequireReplica;
  readonly clock: Pick<Clock, 'now'>;
};
type ListInput = z.output<typeof ListSchedulesInputSchema> & {
  /** Hides the schedules whose job kind the caller may not read. */
  readonly isKindVisible?: (kind: string) => boolean;
};
/** `before` null: there was none, or none that could be read. */
export type ScheduleChanged = { readonly before: Schedule | null; readonly after: Schedule };

/** Each is in the memory of every replica, as a name and a time. */
export const SCHEDULES_MAX = 1_000;

export type Schedules = ReturnType<typeof createSchedules>;

/** Every change throws FORBIDDEN unless the caller has the permissions of the schedule's job kind. */
export const createSchedules = (deps: SchedulesDeps) => ({
  /** What is there already stays as it is, with its etag. Throws INVALID_INPUT, PAYLOAD_TOO_LARGE, STALE_EDIT. */
  put: (input: PutSchedule, changing: Change<JobCaller>) => putSchedule(deps, input, changing),
  get: async (name: string, signal: AbortSignal): Promise<Schedule> =>
    toSchedule((await need(deps, name, signal)).value, deps.clock.now()),
  list: createList(deps),
  pause: (input: ChangeSchedule, changing: Change<JobCaller>) =>
    edit(deps, input, { changing, to: (row) => ({ ...row, isPaused: true }) }),
  /** Ticks that came while it was paused are not missed ones. */
  resume: (input: ChangeSchedule, changing: Change<JobCaller>) =>
    edit(deps, input, {
      changing,
      to: (row) => ({ ...row, isPaused: false, doneMs: deps.clock.now(), problem: null }),
    }),
  /** The schedule as it was; null when it could not be read, or an earlier try of the same request removed it. */
  remove: (input: ChangeSchedule, changing: Change<JobCaller>) => removeSchedule(deps, input, changing),
  /** The job of a tick, now, besides the schedule; also while that is paused. */
  run: async (name: string, { actor, once, signal }: Change<JobCaller>): Promise<{ job: Job; isNew: boolean }> => {
    const { value } = await need(deps, name, signal);
    requireCreateJob(actor, value.job);
    return deps.jobs.enqueue(jobOf(value), {
      by: makerOf(name),
      idempotencyKey: once.seed('run schedule').toString('hex'),
      signal,
    });
  },
});

const putSchedule = async (
  deps: SchedulesDeps,
  input: PutSchedule,
  { actor, once, signal }: Change<JobCaller>,
): Promise<ScheduleChanged> => {
  requireCreateJob(actor, input.job);
  const tag = editOf(once.seed('put schedule'));
  for (;;) {
    const found = await deps.store.find(input.name, signal);
    const old = found?.stored?.value ?? null;
    if (old !== null) requireChangeKind(actor, old.job.kind);
    const nowMs = deps.clock.now();
    if (old?.edit === tag && once.isRepeat) return { before: null, after: toSchedule(old, nowMs) };
    requireMatch(input, old);
    if (found === null && (await deps.store.count(signal)) >= SCHEDULES_MAX)
      throw new AppError('INVALID_INPUT', {
        message: `the limit of ${SCHEDULES_MAX} schedules has been reached`,
        hint: 'Delete an unused schedule with "quorate schedule delete NAME".',
      });
    const job = await check(deps, { ...input, job: withKnownSecrets(input.job, old) }, signal);
    const row = rowOf({ ...input, job }, { old, nowMs, by: actor.name, edit: tag });
    if (old !== null && isSame(deps, old, row))
      return { before: toSchedule(old, nowMs), after: toSchedule(old, nowMs) };
    const outcome = await deps.store.put(row, found?.modRevision ?? 0n, { signal, together: once.together });
    if (outcome !== 'conflict')
      return { before: old === null ? null : toSchedule(old, nowMs), after: toSchedule(row, nowMs) };
  }
};

/** As a person asks for it, with what was kept sealed. */
type WantedJob = PutSchedule['job'] & Pick<ScheduleRow['job'], 'sealed'>;

/**
 * Who changes something else sends the payload as it was shown: then its secrets stay. With another payload they do not, because they would go wherever
 * that one says.
 */
const withKnownSecrets = (job: PutSchedule['job'], old: ScheduleRow | null): WantedJob =>
  old !== null && old.job.kind === job.kind && canonicalJson(shownPayload(old.job)) === canonicalJson(job.payload)
    ? { ...job, payload: old.job.payload, sealed: old.job.sealed }
    : job;

/** Refuses what would never tick, and jobs that the queue would not take; resolves to the job as it may be kept. */
const check = async (
  { jobs, clock, requireReplica }: SchedulesDeps,
  input: Omit<PutSchedule, 'job'> & { readonly job: WantedJob },
  signal: AbortSignal,
): Promise<ScheduleRow['job']> => {
  const nowMs = clock.now();
  if (ticksOf(timingOf(input), nowMs).next(nowMs) === null)
    throw new AppError('INVALID_INPUT', {
      message: 'this schedule would never run, because no date matches its cron expression',
      hint: 'Check the day and month fields of the cron expression.',
    });
  if (input.job.replica !== undefined) await requireReplica(input.job.replica, signal);
  return { ...input.job, ...(await jobs.prepare(jobOf(input), makerOf(input.name))).kept };
};

type Making = { readonly old: ScheduleRow | null; readonly nowMs: number; readonly by: string; readonly edit: string };

/** What stays of the old one: who made it when, its last job, and where its ticks stand as long as they are the same ticks. */
const rowOf = (
  input: Omit<PutSchedule, 'job'> & Pick<ScheduleRow, 'job'>,
  { old, nowMs, by, edit: tag }: Making,
): ScheduleRow => {
  const timing = timingOf(input);
  const goesOn = old !== null && !old.isPaused && JSON.stringify(old.timing) === JSON.stringify(timing);
  return {
    // Also what a newer version has put there.
    ...old,
    v: 1,
    name: input.name,
    timing,
    job: input.job,
    missed: input.missed,
    overlap: input.overlap,
    isPaused: input.isPaused,
    createdAtMs: old?.createdAtMs ?? nowMs,
    createdBy: old?.createdBy ?? by,
    edit: tag,
    doneMs: goesOn ? old.doneMs : nowMs,
    last: old?.last ?? null,
    missedTicks: old?.missedTicks ?? 0,
    problem: null,
  };
};

/** Whether the same is wished for again, as tools do that put a state in place over and over. */
const isSame = ({ jobs }: SchedulesDeps, old: ScheduleRow, row: ScheduleRow): boolean => {
  const wished = ({ edit, doneMs, job: { payload, sealed, ...job }, ...rest }: ScheduleRow): string =>
    canonicalJson({ ...rest, job });
  return wished(old) === wished(row) && jobs.isSamePayload(row.job.kind, old.job, row.job);
};

const timingOf = ({ timing }: Pick<PutSchedule, 'timing'>): ScheduleRow['timing'] =>
  'cron' in timing ? { cron: timing.cron.trim(), zone: timing.zone } : { everyMs: timing.every };

type Edit = { readonly changing: Change<JobCaller>; readonly to: (row: ScheduleRow) => ScheduleRow };

const edit = async (deps: SchedulesDeps, input: ChangeSchedule, { changing, to }: Edit): Promise<ScheduleChanged> => {
  const { actor, once, signal } = changing;
  const tag = editOf(once.seed('change schedule'));
  for (;;) {
    const stored = await need(deps, input.name, signal);
    requireChangeKind(actor, stored.value.job.kind);
    const nowMs = deps.clock.now();
    const before = toSchedule(stored.value, nowMs);
    if (stored.value.edit === tag && once.isRepeat) return { before, after: before };
    requireMatch(input, stored.value);
    const row = { ...to(stored.value), edit: tag };
    if (!row.isPaused) requireCreateJob(actor, row.job);
    if (row.isPaused === stored.value.isPaused) return { before, after: before };
    const outcome = await deps.store.put(row, stored.modRevision, { signal, together: once.together });
    if (outcome !== 'conflict') return { before, after: toSchedule(row, nowMs) };
  }
};

const removeSchedule = async (
  deps: SchedulesDeps,
  input: ChangeSchedule,
  { actor, once, signal }: Change<JobCaller>,
): Promise<Schedule | null> => {
  for (;;) {
    const found = await deps.store.find(input.name, signal);
    if (found === null && once.isRepeat) return null;
    if (found === null) throw unknown(input.name);
    const old = found.stored?.value ?? null;
    if (old !== null) requireChangeKind(actor, old.job.kind);
    requireMatch(input, old);
    const result = await deps.store.remove(input.name, found.modRevision, { signal });
    if (result.ok) return old === null ? null : toSchedule(old, deps.clock.now());
  }
};

/** Goes through all, which are in memory but for large ones; a payload is searched as it is shown. */
const createList = ({ store, clock }: SchedulesDeps) => {
  const textOf = rememberEach((found: FoundSchedule) => searchTextOf(textsOf(found)));
  const shownOf = rememberEach(createShown);
  const whole = async (kept: FoundSchedule | string, signal: AbortSignal) =>
    typeof kept === 'string' ? store.find(kept, signal) : kept;
  /** Large ones are read one after the other, and not kept. */
  const fitting = async ({ search = '', isKindVisible }: ListInput, signal: AbortSignal) => {
    const fits = searchFor(search);
    const found: (FoundSchedule | string)[] = [];
    for (const kept of await store.all(signal)) {
      const one = typeof kept === 'string' ? await store.find(kept, signal) : kept;
      const isHidden = one?.stored && isKindVisible?.(one.stored.value.job.kind) === false;
      if (one !== null && !isHidden && fits(textOf(one))) found.push(kept);
    }
    return found;
  };
  return async (input: ListInput, signal: AbortSignal): Promise<z.output<typeof ListSchedulesOutputSchema>> => {
    const { cursor = '', limit, search, isKindVisible } = input;
    const all = await (search || isKindVisible ? fitting(input, signal) : store.all(signal));
    const begin = firstWhere(all, (kept) => nameOf(kept) > cursor);
    const asked = all.slice(begin, begin + limit);
    const page = (await Promise.all(asked.map((kept) => whole(kept, signal)))).filter((found) => found !== null);
    return {
      schedules: page.flatMap(({ stored }) => (stored === null ? [] : [shownOf(stored.value)(clock.now())])),
      unreadable: page.filter(({ stored }) => stored === null).map(({ name }) => name),
      nextCursor: begin + limit < all.length ? nameOf(asked.at(-1) ?? '') : null,
      total: all.length,
    };
  };
};

const nameOf = (kept: FoundSchedule | string): string => (typeof kept === 'string' ? kept : kept.name);

/** Its next ticks are worked out anew when the first of them has come. */
const createShown = (row: ScheduleRow): ((nowMs: number) => Schedule) => {
  let last: { readonly schedule: Schedule; readonly sinceMs: number } | null = null;
  return (nowMs) => {
    const isGood = last !== null && nowMs >= last.sinceMs && nowMs < Date.parse(last.schedule.next[0] ?? '');
    if (last === null || !isGood) last = { schedule: toSchedule(row, nowMs), sinceMs: nowMs };
    return last.schedule;
  };
};

const textsOf = ({ name, stored }: FoundSchedule) => {
  const job = stored?.value.job;
  return job ? [name, job.kind, effectiveQueue(job), job.replica, JSON.stringify(shownPayload(job))] : [name];
};

/** Throws NOT_FOUND, RECORD_UNREADABLE. */
const need = async ({ store }: SchedulesDeps, name: string, signal: AbortSignal): Promise<Stored<ScheduleRow>> => {
  const found: FoundSchedule | null = await store.find(name, signal);
  if (found === null) throw unknown(name);
  if (found.stored !== null) return found.stored;
  throw new AppError('RECORD_UNREADABLE', {
    message: `the record of schedule ${name} is unreadable`,
    hint: 'Replace the schedule with "quorate schedule set --replace", or delete the schedule.',
  });
};

const requireMatch = (
  { name, ifMatch }: { readonly name: string; readonly ifMatch?: string | undefined },
  row: ScheduleRow | null,
): void => {
  if (ifMatch === undefined || ifMatch === row?.edit) return;
  throw new AppError('STALE_EDIT', {
    message: `schedule ${name} was modified or deleted by another request`,
    data: { etag: row?.edit ?? null },
  });
};

const unknown = (name: string): AppError =>
  new AppError('NOT_FOUND', { message: `schedule ${name} does not exist`, data: { name } });

/** Never one that was there before: by chance among 2^64, the same for a repeated request. */
const editOf = (seed: Buffer): string => seed.readBigUInt64BE(0).toString();

const NEXT_SHOWN = 5;

/** A schedule as people see it. One whose timing this replica cannot read is shown without next ticks, and with the reason. */
const toSchedule = (row: ScheduleRow, nowMs: number): Schedule => {
  const { next, problem } = nextOf(row, nowMs);
  const { job } = row;
  return {
    name: row.name,
    timing: row.timing,
    job: {
      kind: job.kind,
      queue: effectiveQueue(job),
      priority: job.priority,
      replica: job.replica ?? null,
      payload: shownPayload(job),
      timeoutMs: job.timeout ?? null,
      retry: job.retry ?? null,
    },
    missed: row.missed,
    overlap: row.overlap,
    isPaused: row.isPaused,
    createdAt: iso(row.createdAtMs),
    createdBy: row.createdBy,
    next: next.map(iso),
    last: row.last === null ? null : { at: iso(row.last.tickMs), jobId: row.last.jobId },
    missedTicks: row.missedTicks,
    problem,
    etag: row.edit,
  };
};

const nextOf = (
  row: ScheduleRow,
  nowMs: number,
): { readonly next: readonly number[]; readonly problem: Schedule['problem'] } => {
  const problem =
    row.problem === null ? null : { code: row.problem.code, message: row.problem.message, at: iso(row.problem.atMs) };
  if (row.isPaused) return { next: [], problem };
  try {
    return { next: nextTicks(ticksOf(row.timing, row.createdAtMs), Math.max(row.doneMs, nowMs), NEXT_SHOWN), problem };
  } catch (error) {
    const { code, message } = toAppError(error);
    return { next: [], problem: { code, message, at: iso(nowMs) } };
  }
};

const iso = (ms: number): string => new Date(ms).toISOString();
