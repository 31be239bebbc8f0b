/** Applies the rules of `@quorate/core/jobs/eviction` to the job history. See "History" in ../DESIGN.md. */
import {
  type EvictionGoal,
  type HistoryList,
  planRetention,
  planSpaceEviction,
  selectEvictions,
} from '@quorate/core/jobs/eviction';
import type { Clock } from '@quorate/kit/clock';
import type { DatabaseSpace } from '../../../platform/database-space';
import { withBoundedRanges } from '../../../platform/store/bounded-ranges';
import { createEvictEntries, reclaimPages, writeAll } from '../store/eviction-store';
import { countEntryJobs } from '../store/history-index';
import {
  createHistoryReader,
  planCounterRepair,
  planEntryRepair,
  readHistoryEntries,
  type StoredEntry,
} from '../store/history-store';
import { createQueuesReader } from '../store/read-store';
import { joinWrites } from '../store/records';
import { readReportedIds } from '../store/settled-store';
import type { JobsEtcd } from '../store/worker-store';
import type { QueueWrite, QueueWriteResult } from '../store/write-channel';
import type { Dependents } from './dependents';
import { createClassRemover } from './unused-classes';

/** The source of the budgets for the backlog and the history. */
export type JobSpace = Pick<DatabaseSpace, 'budgets' | 'excessBytes'>;

type EvictorDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  /** Without it, the history has no byte budget. */
  readonly space?: JobSpace | undefined;
  readonly dependents: Pick<Dependents, 'updateNow'>;
  readonly write: (write: QueueWrite) => Promise<QueueWriteResult>;
  readonly signal: AbortSignal;
};

/** `more` means that work is left. `pressure` means that the history had exceeded its budget. */
export type EvictionStatus = 'more' | 'pressure' | 'done';

/** The number of entries that one goal reads, which its lists share. */
const ENTRIES_PER_GOAL = 1_000;
const MIN_ENTRIES_PER_LIST = 20;
/** One round plans for space this many times at most, so that the retention of queues also gets its turn. */
const MAX_SPACE_STEPS = 6;
/** A smaller step of the clock is a normal correction. */
const CLOCK_JUMP_MS = 5_000;

/** Creates the function that runs one round of eviction. It throws on etcd errors, and is safe to run again. */
export const createEvictor = (deps: EvictorDeps): (() => Promise<EvictionStatus>) => {
  const { etcd, clock, space, signal } = deps;
  const near = withBoundedRanges(etcd);
  const readClasses = createQueuesReader(etcd, { skipsUnreadable: true });
  const readLists = createHistoryReader(etcd);
  const evictEntries = createEvictEntries(deps);
  const removeUnusedClasses = createClassRemover(deps);
  const readTime = createTimeReader(clock);
  const pageDeps = { ...deps, etcd: near };

  const applyGoal = async (goal: EvictionGoal): Promise<{ isApplied: boolean; hasMore: boolean }> => {
    // `JOBS_FAILING` reports a failure only while its job exists, so evicting that job would clear the check.
    const reported = goal.lists.some(({ group }) => group === 'failed') ? await readReportedIds(etcd, signal) : null;
    const isKept = ({ id, phase, kv }: StoredEntry): boolean =>
      phase === 'failed' && reported !== null && (reported.ids.has(id) || kv.createRevision > reported.revision);
    const share = Math.max(MIN_ENTRIES_PER_LIST, Math.ceil(ENTRIES_PER_GOAL / goal.lists.length));
    const limit = share + (reported?.ids.size ?? 0);
    // etcd scans a range up to its end, so only a goal that evicts its whole range sets that end.
    const beforeMs = goal.jobs > 0 || goal.bytes > 0 ? null : goal.beforeMs;
    const reads = await Promise.all(
      goal.lists.map(async (list) => ({
        list,
        ...(await readHistoryEntries(near, { list, limit, beforeMs }, signal)),
      })),
    );
    const unreadable = reads.flatMap((read) => read.unreadable);
    await writeAll(deps, await Promise.all(unreadable.map((kv) => planEntryRepair(etcd, kv, signal))));
    // The repaired entries may be the oldest, so nothing is selected before they have been read again.
    if (unreadable.length > 0) return { isApplied: true, hasMore: true };
    // After the last entry that was read from a longer list, the order of the entries is unknown.
    const lastEntries = reads.flatMap(({ entries, more }) => (more ? entries.slice(-1) : []));
    const knownUpToMs = Math.min(...lastEntries.map(({ endedAtMs }) => endedAtMs));
    const candidates = reads.flatMap(({ list, entries }) =>
      entries
        .filter((entry) => entry.endedAtMs <= knownUpToMs && !isKept(entry))
        .map((entry) => {
          const jobs = countEntryJobs(entry);
          return { entry, jobs, endedAtMs: entry.endedAtMs, bytes: entry.bytes + jobs * list.logBytesPerJob };
        }),
    );
    const { selected, isMet } = selectEvictions(candidates, goal);
    const evictions = selected.map(({ candidate, jobs }) => ({ entry: candidate.entry, jobs }));
    const { jobs, awaited } = await evictEntries(evictions, clock.now());
    for (const id of awaited) await deps.dependents.updateNow(id, signal);
    // A conflict must not pass the turn to newer or failed jobs, but a job that stays awaited must not block them.
    return { isApplied: jobs > 0 || (selected.length > 0 && awaited.length === 0), hasMore: jobs > 0 && !isMet };
  };

  /** Applies the first goal that has jobs to evict. Returns false if there is none. */
  const evictForSpace = async (lists: readonly HistoryList[], nowMs: number): Promise<boolean> => {
    if (space === undefined) return false;
    const budget = { budgetBytes: space.budgets.jobHistory, excessBytes: space.excessBytes() };
    for (const goal of planSpaceEviction(lists, budget, nowMs)) if ((await applyGoal(goal)).isApplied) return true;
    return false;
  };

  return async () => {
    // The time is fixed, because jobs that keep reaching the minimum age would otherwise take every turn.
    const { nowMs, steadyMs } = readTime();
    const classes = await readClasses(signal);
    const repairs = classes.map(planCounterRepair).filter((counts) => counts.length > 0);
    const repairWrites = repairs.map((counts) => joinWrites([{ counts }]));
    await writeAll(deps, repairWrites);
    let lists = await readLists(classes, signal);
    let steps = 0;
    while (steps < MAX_SPACE_STEPS && (await evictForSpace(lists, nowMs))) {
      steps += 1;
      await reclaimPages(pageDeps);
      lists = await readLists(await readClasses(signal), signal);
    }
    let hasMore = steps === MAX_SPACE_STEPS;
    for (const goal of planRetention(lists, nowMs, steadyMs)) if ((await applyGoal(goal)).hasMore) hasMore = true;
    await removeUnusedClasses(classes);
    if ((await reclaimPages(pageDeps)) || hasMore) return 'more';
    return steps > 0 ? 'pressure' : 'done';
  };
};

/** Creates a function that returns the time, and for how long the clock has run without a forward jump. */
const createTimeReader = (clock: EvictorDeps['clock']) => {
  let steadySinceMs = clock.monotonic();
  let epochMs = clock.now() - steadySinceMs;
  return () => {
    const nowMs = clock.now();
    const monotonicMs = clock.monotonic();
    if (nowMs - monotonicMs - epochMs > CLOCK_JUMP_MS) steadySinceMs = monotonicMs;
    epochMs = nowMs - monotonicMs;
    return { nowMs, steadyMs: monotonicMs - steadySinceMs };
  };
};
