/** Converts stored schedules to their API representation. */
import type { Schedule } from '@quorate/core/api/schedules';
import { toAppError } from '@quorate/core/errors/app-error';
import { effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { redactPayload } from '@quorate/core/jobs/payload-secrets';
import { createTicks, nextTicks } from '@quorate/core/schedules/ticks';
import type { ScheduleRecord } from './store';

const NEXT_TICKS_COUNT = 5;

/**
 * Converts a record to its API representation. If this replica cannot parse the timing, the result has no next ticks
 * and includes the error.
 */
export const toSchedule = (record: ScheduleRecord, nowMs: number): Schedule => {
  const { next, problem } = computeNextTicks(record, nowMs);
  const { job } = record;
  return {
    name: record.name,
    timing: record.timing,
    job: {
      kind: job.kind,
      queue: effectiveQueue(job),
      priority: job.priority,
      replica: job.replica ?? null,
      payload: redactPayload(job),
      timeoutMs: job.timeout ?? null,
      retry: job.retry ?? null,
    },
    missed: record.missed,
    overlap: record.overlap,
    isPaused: record.isPaused,
    createdAt: iso(record.createdAtMs),
    createdBy: record.createdBy,
    next: next.map(iso),
    last: record.last === null ? null : { at: iso(record.last.tickMs), jobId: record.last.jobId },
    missedTicks: record.missedTicks,
    problem,
    etag: record.edit,
  };
};

const computeNextTicks = (
  record: ScheduleRecord,
  nowMs: number,
): { readonly next: readonly number[]; readonly problem: Schedule['problem'] } => {
  const problem =
    record.problem === null
      ? null
      : { code: record.problem.code, message: record.problem.message, at: iso(record.problem.atMs) };
  if (record.isPaused) return { next: [], problem };
  try {
    return {
      next: nextTicks(createTicks(record.timing, record.createdAtMs), Math.max(record.doneMs, nowMs), NEXT_TICKS_COUNT),
      problem,
    };
  } catch (error) {
    const { code, message } = toAppError(error);
    return { next: [], problem: { code, message, at: iso(nowMs) } };
  }
};

const iso = (ms: number): string => new Date(ms).toISOString();
