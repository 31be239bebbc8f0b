/**
 * Makes the jobs of the ticks that are due. One transaction for each: it compares the revision of the schedule, moves it past the tick and writes
 * the job. So of all replicas that try, and of all copies of one try, exactly one makes the job of a tick, and a crash between two ticks loses none.
 */
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import { ON_TIME_MS, planTicks, type TickStep } from '@quorate/core/schedules/plan-ticks';
import { ticksOf } from '@quorate/core/schedules/ticks';
import type { Clock } from '@quorate/kit/clock';
import type { Stored } from '../../../platform/store/records';
import type { JobMaker } from '../queue/job-maker';
import { jobOf, makerOf, type PreparedJob, type RequireReplica } from './ports';
import type { ScheduleRow, SchedulesStore } from './store';

export type FireDeps = {
  readonly store: Pick<SchedulesStore, 'find' | 'put' | 'guardOf'>;
  readonly jobs: Pick<JobMaker, 'prepare' | 'isOver'>;
  readonly requireReplica: RequireReplica;
  readonly clock: Pick<Clock, 'now'>;
};

/** When there is something to do for a schedule next; null: never, as it stands. Throws INVALID_INPUT when its timing cannot be read. */
export const dueOf = (row: ScheduleRow, nowMs: number): number | null => {
  if (row.isPaused) return null;
  return isAhead(row, nowMs) ? nowMs : ticksOf(row.timing, row.createdAtMs).next(row.doneMs);
};

/** Somebody with a wrong clock was done with ticks that are still to come. One that ran a little early has run. */
const isAhead = ({ doneMs, createdAtMs }: ScheduleRow, nowMs: number): boolean =>
  Math.max(doneMs, createdAtMs) - nowMs > ON_TIME_MS;

/** As if that had not been: the ticks between now and then come. */
const broughtBack = (row: ScheduleRow, nowMs: number): ScheduleRow => ({
  ...row,
  doneMs: Math.min(row.doneMs, nowMs),
  createdAtMs: Math.min(row.createdAtMs, nowMs),
});

/** Resolves to how many jobs were made here. Stops when somebody else changes the schedule. Throws what etcd refuses with. */
export const fireDue = async (deps: FireDeps, name: string, signal: AbortSignal): Promise<number> => {
  let steps: readonly TickStep[] | null = null;
  let made = 0;
  for (let at = 0; ; at += 1) {
    const stored = (await deps.store.find(name, signal))?.stored ?? null;
    if (stored === null || stored.value.isPaused) return made;
    const nowMs = deps.clock.now();
    if (isAhead(stored.value, nowMs)) {
      await deps.store.put(broughtBack(stored.value, nowMs), stored.modRevision, { signal });
      return made;
    }
    steps ??= planOf(stored.value, nowMs);
    const step = steps[at];
    const before = steps[at - 1];
    // After our own step it stands where we left it; anywhere else somebody is ahead of us.
    if (step === undefined || (before !== undefined && stored.value.doneMs !== before.toMs)) return made;
    const outcome = await takeStep(deps, { stored, step }, signal);
    if (outcome === 'lost') return made;
    if (outcome === 'made') made += 1;
  }
};

const planOf = (row: ScheduleRow, nowMs: number): readonly TickStep[] =>
  planTicks(ticksOf(row.timing, row.createdAtMs), { doneMs: row.doneMs, nowMs, missed: row.missed });

type Step = { readonly stored: Stored<ScheduleRow>; readonly step: TickStep };

const takeStep = async (
  deps: FireDeps,
  { stored, step }: Step,
  signal: AbortSignal,
): Promise<'made' | 'passed' | 'lost'> => {
  const row = stored.value;
  const pass = async (problem: ScheduleRow['problem']): Promise<'passed' | 'lost'> => {
    const missedTicks = row.missedTicks + step.missed + (step.isRun ? 1 : 0);
    const outcome = await deps.store.put({ ...row, doneMs: step.toMs, missedTicks, problem }, stored.modRevision, {
      signal,
    });
    return outcome === 'committed' ? 'passed' : 'lost';
  };
  if (!step.isRun) return pass(row.problem);
  if (row.overlap === 'skip' && row.last !== null && !(await deps.jobs.isOver(row.last.jobId, signal)))
    return pass(row.problem);
  const job = await prepared(deps, row, signal);
  if (job instanceof AppError) return pass({ code: job.code, message: job.message, atMs: deps.clock.now() });
  // What an older version has written is sealed with its next tick.
  const past = {
    ...row,
    job: { ...row.job, ...job.kept },
    doneMs: step.toMs,
    missedTicks: row.missedTicks + step.missed,
    problem: null,
  };
  const guard = (jobId: string) =>
    deps.store.guardOf(stored.modRevision, { ...past, last: { tickMs: step.toMs, jobId } });
  const made = await job.enqueue({ compares: [guard('').compare], ops: (jobId) => [guard(jobId).op] });
  return made === null ? 'lost' : 'made';
};

/** The job, or why it cannot be made as it stands: then the tick is over without it, and the next one tries again. */
const prepared = async (
  { jobs, requireReplica }: FireDeps,
  row: ScheduleRow,
  signal: AbortSignal,
): Promise<PreparedJob | AppError> => {
  try {
    // Jobs for a replica that is gone would pile up, and all run at once when a host of that name joins.
    if (row.job.replica !== undefined) await requireReplica(row.job.replica, signal);
    return await jobs.prepare(jobOf(row), makerOf(row.name));
  } catch (error) {
    const reason = toAppError(error);
    const { http } = errorRow(reason.code);
    // What the queue refuses for good; everything else passes, and the tick waits for it.
    if ((http >= 400 && http < 500 && http !== 429) || reason.code === 'UNSUPPORTED') return reason;
    throw error;
  }
};
