/**
 * Pure rules that decide which finished jobs are evicted: by the retention of their queue, and by the byte budget of
 * the job history. The primary worker applies them.
 */
import { DAY_MS } from '../units';
import type { FinishedJobRecord, QueueRecord } from './job-record';

/** `failed` includes canceled jobs. */
export const HISTORY_GROUPS = ['succeeded', 'failed'] as const;
export type HistoryGroup = (typeof HISTORY_GROUPS)[number];
export const getHistoryGroup = (phase: FinishedJobRecord['phase']): HistoryGroup =>
  phase === 'succeeded' ? phase : 'failed';

export type QueueRetention = NonNullable<QueueRecord['retention']>;
export const DEFAULT_QUEUE_RETENTION: QueueRetention = {
  succeeded: { ageMs: 7 * DAY_MS, count: null },
  failed: { ageMs: 30 * DAY_MS, count: null },
};

/** Only a lack of space evicts a younger job, so that callers can read its outcome and its worker can resend it. */
export const MIN_HISTORY_AGE_MS = 15_000;
/** An end time this far in the future comes from a clock that was ahead, so the job does not count as young. */
const FUTURE_TOLERANCE_MS = 60_000;
/** An age applies only after the clock has run for this share of it without a jump: 36 seconds for an hour. */
const STEADY_SHARE = 0.01;
/** The share of the budget that the jobs of Quorate may use. The jobs of users get what those leave free. */
const SYSTEM_SHARE = 0.25;
/** The share of the users' budget that failed jobs may keep while successful jobs are evicted below the minimum age. */
const FAILED_SHARE = 0.5;
/** A full history is reduced to this share of its budget, so that eviction works in large transactions. */
const LOW_WATERMARK = 0.95;

/** The finished jobs of one class and group. Times are in Unix milliseconds. */
export type HistoryList = {
  readonly queueId: string;
  readonly queue: string;
  readonly group: HistoryGroup;
  readonly isSystem: boolean;
  readonly rule: QueueRetention[HistoryGroup];
  readonly jobs: number;
  readonly recordBytes: number;
  /** The average over the jobs of the class. The size of a log is known only when the log is evicted. */
  readonly logBytesPerJob: number;
  /** The time at which the oldest job finished. */
  readonly oldestAtMs: number;
};

/**
 * A request to evict the oldest jobs of some lists. It covers all jobs that finished before `expiredBeforeMs`, at least
 * `jobs` jobs and at least `bytes` bytes, but no job that finished at or after `beforeMs`, unless its end time is after
 * `futureAfterMs`.
 */
export type EvictionGoal = {
  readonly lists: readonly HistoryList[];
  readonly beforeMs: number;
  readonly futureAfterMs?: number;
  readonly expiredBeforeMs: number;
  readonly jobs: number;
  readonly bytes: number;
};
type TimeRange = Pick<EvictionGoal, 'beforeMs' | 'futureAfterMs'>;
const ANY_TIME: TimeRange = { beforeMs: Number.POSITIVE_INFINITY };

/**
 * Returns one goal for each queue and group that has jobs beyond its age or count.
 *
 * @param steadyMs - The time since the clock last jumped forward, or since the caller started to observe it.
 */
export const planRetention = (
  lists: readonly HistoryList[],
  nowMs: number,
  steadyMs: number,
): readonly EvictionGoal[] => {
  const byQueue = new Map<string, HistoryList[]>();
  for (const list of lists) {
    const key = `${list.group}/${list.queue}`;
    if (byQueue.get(key)?.push(list) === undefined) byQueue.set(key, [list]);
  }
  return [...byQueue.values()].flatMap((classes) => {
    const { ageMs, count } = classes[0]?.rule ?? DEFAULT_QUEUE_RETENTION.failed;
    const jobs = count === null ? 0 : Math.max(0, classes.reduce((sum, list) => sum + list.jobs, 0) - count);
    const expiredBeforeMs = steadyMs < STEADY_SHARE * ageMs ? 0 : nowMs - Math.max(ageMs, MIN_HISTORY_AGE_MS);
    const range = jobs > 0 ? excludeYoungJobs(nowMs) : { beforeMs: expiredBeforeMs };
    return toGoal(classes, { ...range, expiredBeforeMs, jobs });
  });
};

/**
 * Returns the goals that bring the history within its budget, in the order of preference. The caller applies the first
 * goal that evicts something, and then plans again.
 *
 * @param space - `excessBytes` is the amount by which other data reduces the budget of the users' jobs.
 */
export const planSpaceEviction = (
  lists: readonly HistoryList[],
  space: { readonly budgetBytes: number; readonly excessBytes: number },
  nowMs: number,
): readonly EvictionGoal[] => {
  const select = (isSystem: boolean, group: HistoryGroup) =>
    lists.filter((list) => list.isSystem === isSystem && list.group === group);
  const system = lists.filter((list) => list.isSystem);
  const succeeded = select(false, 'succeeded');
  const failed = select(false, 'failed');
  const systemBudget = SYSTEM_SHARE * space.budgetBytes;
  const userBudget = Math.max(0, space.budgetBytes - Math.min(sumBytes(system), systemBudget) - space.excessBytes);
  const systemOver = getBytesToFree(sumBytes(system), systemBudget);
  const userOver = getBytesToFree(sumBytes(succeeded) + sumBytes(failed), userBudget);
  const old = excludeYoungJobs(nowMs);
  const free = (from: readonly HistoryList[], bytes: number, range: TimeRange = ANY_TIME) =>
    bytes > 0 ? toGoal(from, { ...range, bytes }) : [];
  return [
    ...free(select(true, 'succeeded'), systemOver, old),
    ...free(select(true, 'failed'), systemOver, old),
    ...free(succeeded, userOver, old),
    // Otherwise, a history full of failures would evict every later success before its caller has read the result.
    ...free(failed, Math.min(userOver, sumBytes(failed) - FAILED_SHARE * userBudget)),
    ...free(succeeded, userOver),
    ...free(failed, userOver),
  ];
};

/** Jobs that finished together and share a record. */
type Candidate = { readonly endedAtMs: number; readonly jobs: number; readonly bytes: number };

/**
 * Selects the oldest candidates that meet a goal, each with the number of its jobs to evict. Only a count splits a
 * candidate. `isMet` is false if later candidates may have to be evicted too.
 */
export const selectEvictions = <T extends Candidate>(
  candidates: readonly T[],
  goal: Omit<EvictionGoal, 'lists'>,
): { readonly selected: readonly { readonly candidate: T; readonly jobs: number }[]; readonly isMet: boolean } => {
  const selected: { candidate: T; jobs: number }[] = [];
  let { jobs: jobsLeft, bytes: bytesLeft } = goal;
  for (const candidate of candidates.toSorted((left, right) => left.endedAtMs - right.endedAtMs)) {
    const isWhole = candidate.endedAtMs < goal.expiredBeforeMs || bytesLeft > 0;
    const jobs = isWhole ? candidate.jobs : Math.min(candidate.jobs, jobsLeft);
    if (jobs <= 0) return { selected, isMet: true };
    if (!isInRange(candidate.endedAtMs, goal)) continue;
    selected.push({ candidate, jobs });
    jobsLeft -= jobs;
    bytesLeft -= candidate.bytes;
  }
  return { selected, isMet: selected.length < candidates.length };
};

const excludeYoungJobs = (nowMs: number): TimeRange => ({
  beforeMs: nowMs - MIN_HISTORY_AGE_MS,
  futureAfterMs: nowMs + FUTURE_TOLERANCE_MS,
});

const isInRange = (endedAtMs: number, { beforeMs, futureAfterMs = Number.POSITIVE_INFINITY }: TimeRange): boolean =>
  endedAtMs < beforeMs || endedAtMs > futureAfterMs;

const sumBytes = (lists: readonly HistoryList[]): number =>
  lists.reduce((sum, { recordBytes, logBytesPerJob, jobs }) => sum + recordBytes + logBytesPerJob * jobs, 0);

const getBytesToFree = (bytes: number, budgetBytes: number): number =>
  bytes > budgetBytes ? bytes - LOW_WATERMARK * budgetBytes : 0;

/** Returns no goal if none of the lists has a job that is old enough. */
const toGoal = (all: readonly HistoryList[], limits: TimeRange & Partial<EvictionGoal>): EvictionGoal[] => {
  const lists = all.filter(({ oldestAtMs }) => isInRange(oldestAtMs, limits));
  return lists.length === 0 ? [] : [{ expiredBeforeMs: 0, jobs: 0, bytes: 0, ...limits, lists }];
};
