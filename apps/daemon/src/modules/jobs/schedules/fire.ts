/**
 * Creates the jobs for a schedule's due ticks. Each tick is one transaction that compares the schedule's revision,
 * advances the schedule past the tick and writes the job. Therefore exactly one replica creates each tick's job, and a
 * crash loses no tick.
 */
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { ON_TIME_MS, planTicks, type TickStep } from '@quorate/core/schedules/plan-ticks';
import { createTicks } from '@quorate/core/schedules/ticks';
import type { Clock } from '@quorate/kit/clock';
import type { Stored } from '../../../platform/store/records';
import type { JobFactory } from '../queue/job-factory';
import { formatScheduleCreator, type PreparedJob, type RequireReplica, toScheduledJob } from './ports';
import type { ScheduleRecord, SchedulesStore } from './store';

export type FireDeps = {
  readonly store: Pick<SchedulesStore, 'find' | 'put' | 'buildGuard'>;
  readonly jobs: Pick<JobFactory, 'prepare' | 'refresh' | 'isFinished'>;
  readonly requireReplica: RequireReplica;
  readonly clock: Pick<Clock, 'now'>;
};

/**
 * Returns when the schedule next needs processing, in Unix milliseconds, or null if it is paused or has no further
 * ticks.
 *
 * @throws AppError `INVALID_INPUT` if the timing cannot be parsed.
 */
export const getNextDueMs = (record: ScheduleRecord, nowMs: number): number | null => {
  if (record.isPaused) return null;
  return isAhead(record, nowMs) ? nowMs : createTicks(record.timing, record.createdAtMs).next(record.doneMs);
};

/** Returns true if a replica with a fast clock recorded times in the future. A small lead is tolerated. */
export const isAhead = (
  { doneMs, createdAtMs }: Pick<ScheduleRecord, 'doneMs' | 'createdAtMs'>,
  nowMs: number,
): boolean => Math.max(doneMs, createdAtMs) - nowMs > ON_TIME_MS;

/** Resets future times to the present, so that the ticks in between are not skipped. */
const resetFutureTimes = (record: ScheduleRecord, nowMs: number): ScheduleRecord => ({
  ...record,
  doneMs: Math.min(record.doneMs, nowMs),
  createdAtMs: Math.min(record.createdAtMs, nowMs),
});

/**
 * Processes the due ticks of one schedule and returns the number of jobs that this call created. Stops if the schedule
 * is changed concurrently. Throws on etcd errors.
 */
export const fireDue = async (deps: FireDeps, name: string, signal: AbortSignal): Promise<number> => {
  let steps: readonly TickStep[] | null = null;
  let created = 0;
  for (let index = 0; ; index += 1) {
    const stored = (await deps.store.find(name, signal))?.stored ?? null;
    if (stored === null || stored.value.isPaused) return created;
    const nowMs = deps.clock.now();
    if (isAhead(stored.value, nowMs)) {
      await deps.store.put(resetFutureTimes(stored.value, nowMs), stored.modRevision, { signal });
      return created;
    }
    steps ??= planSteps(stored.value, nowMs);
    const step = steps[index];
    const previousStep = steps[index - 1];
    // If the schedule is not where the previous step left it, another replica has advanced it.
    if (step === undefined || (previousStep !== undefined && stored.value.doneMs !== previousStep.toMs)) return created;
    const outcome = await runStep(deps, { stored, step }, signal);
    if (outcome === 'lost') return created;
    if (outcome === 'created') created += 1;
  }
};

const planSteps = (record: ScheduleRecord, nowMs: number): readonly TickStep[] =>
  planTicks(createTicks(record.timing, record.createdAtMs), { doneMs: record.doneMs, nowMs, missed: record.missed });

type Step = { readonly stored: Stored<ScheduleRecord>; readonly step: TickStep };

const runStep = async (
  deps: FireDeps,
  { stored, step }: Step,
  signal: AbortSignal,
): Promise<'created' | 'passed' | 'lost'> => {
  const record = stored.value;
  const skipTick = async (problem: ScheduleRecord['problem']): Promise<'passed' | 'lost'> => {
    const missedTicks = record.missedTicks + step.missed + (step.isRun ? 1 : 0);
    const outcome = await deps.store.put({ ...record, doneMs: step.toMs, missedTicks, problem }, stored.modRevision, {
      signal,
    });
    return outcome === 'committed' ? 'passed' : 'lost';
  };
  if (!step.isRun) return skipTick(record.problem);
  if (record.overlap === 'skip' && record.last !== null && !(await deps.jobs.isFinished(record.last.jobId, signal)))
    return skipTick(record.problem);
  const job = await prepareJob(deps, record, signal);
  if (job instanceof AppError) return skipTick({ code: job.code, message: job.message, atMs: deps.clock.now() });
  // Writing the job back encrypts its secrets with the current cluster key.
  const advanced = {
    ...record,
    job: { ...record.job, ...job.storedPayload },
    doneMs: step.toMs,
    missedTicks: record.missedTicks + step.missed,
    problem: null,
  };
  const guard = (jobId: string) =>
    deps.store.buildGuard(stored.modRevision, { ...advanced, last: { tickMs: step.toMs, jobId } });
  try {
    const created = await job.enqueue({
      compares: [guard('').compare],
      ops: (jobId) => [guard(jobId).op],
      ignoresBudget: true,
    });
    return created === null ? 'lost' : 'created';
  } catch (error) {
    if (!isAppError(error, 'JOB_BACKLOG_FULL')) throw error;
    return skipTick({ code: error.code, message: error.message, atMs: deps.clock.now() });
  }
};

/**
 * Returns the prepared job, or the error that permanently prevents it. After an error, the tick is skipped and the next
 * tick tries again.
 */
const prepareJob = async (
  { jobs, requireReplica }: FireDeps,
  record: ScheduleRecord,
  signal: AbortSignal,
): Promise<PreparedJob | AppError> => {
  try {
    // Jobs for a removed replica would accumulate, and would all run at once if a host with that name joined.
    if (record.job.replica !== undefined) await requireReplica(record.job.replica, signal);
    return await jobs.prepare(await jobs.refresh(toScheduledJob(record), signal), formatScheduleCreator(record.name));
  } catch (error) {
    const reason = toAppError(error);
    const { http } = getErrorDefinition(reason.code);
    // Waiting for space would delay the other schedules, which include backups.
    if (reason.code === 'NO_SPACE') return reason;
    // Client errors are permanent. All other errors are temporary, so the tick is retried.
    if ((http >= 400 && http < 500 && http !== 429) || reason.code === 'UNSUPPORTED') return reason;
    throw error;
  }
};
