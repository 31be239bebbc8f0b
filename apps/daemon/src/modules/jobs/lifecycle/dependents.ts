/**
 * Releases or cancels jobs that depend on other jobs. The code that finishes a job reports it here, and each dependent
 * job is then released, kept waiting or canceled. That transaction compares the dependent's record, so it applies only
 * once.
 *
 * Every replica watches the dependency edges to know which finished jobs matter. A periodic sweep catches anything that
 * was missed, for example after a crash or a watch restart.
 */

import type { Clock } from '@quorate/kit/clock';
import { isLearnerRejection } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import {
  cancelWaitingJob,
  type DependencyState,
  dropEdge,
  meetDependencies,
  readDependents,
  readEdges,
  readStates,
  readWaiting,
  watchEdges,
} from '../store/dependents-store';
import { joinWrites } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';
import { type QueueWrite, WRITE_BYTES_MAX, WRITE_OPS_MAX, type WriteChannel } from '../store/write-channel';

export type Dependents = {
  readonly isAnyWaiting: () => boolean;
  /** Reports that these jobs may have finished. This is cheap for jobs without dependents. */
  readonly notifyFinished: (ids: readonly string[]) => void;
  /** Checks these new dependent jobs, whose dependencies may have finished before the edges were written. */
  readonly check: (ids: readonly string[]) => void;
  /**
   * Updates all direct and indirect dependents of a job that a user canceled or deleted, and resolves when done.
   * Rejects on etcd errors.
   */
  readonly updateNow: (dependency: string, signal: AbortSignal) => Promise<void>;
  /** Checks the next batch of edges. */
  readonly sweep: (signal: AbortSignal) => Promise<void>;
};

type DependentsDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
  readonly withChannel: <T>(work: (channel: WriteChannel) => Promise<T>) => Promise<T>;
};

/** The number of jobs that are checked in one batch. */
const BATCH_SIZE = 32;
const SWEEP_EDGES = 500;
const RETRY_DELAY_MS = 200;
/** The number of recently finished jobs to remember, in case the watch delivers an edge for one of them late. */
const MAX_RECENT_JOBS = 4_000;
/** The maximum number of tries for a job that is changed concurrently. */
const MAX_TRIES = 5;

/** Creates the dependency tracker, which watches the edges until the signal aborts. */
export const createDependents = (deps: DependentsDeps, signal: AbortSignal): Dependents => {
  const { etcd, logger } = deps;
  const dependentCounts = new Map<string, number>();
  const finishedJobs = new Set<string>();
  const recent = createRecent();
  const toCheck = new Set<string>();
  let isWorking = false;
  let sweepCursor: string | null = null;

  const count = ({ dependency, by }: { dependency: string; by: number }): void => {
    const current = (dependentCounts.get(dependency) ?? 0) + by;
    if (current > 0) dependentCounts.set(dependency, current);
    else dependentCounts.delete(dependency);
    // The dependency finished on this replica before the watch delivered the edge.
    if (by > 0 && recent.has(dependency)) finishedJobs.add(dependency);
  };
  const watchEdgeCounts = async (): Promise<void> => {
    const counts = new Map<string, number>();
    let after: string | null = null;
    let revision: bigint | undefined;
    do {
      const page: Awaited<ReturnType<typeof readEdges>> = await readEdges(
        etcd,
        { after, ...(revision === undefined ? {} : { revision }) },
        signal,
      );
      for (const { dependency } of page.edges) counts.set(dependency, (counts.get(dependency) ?? 0) + 1);
      after = page.next;
      revision = page.revision;
    } while (after !== null);
    dependentCounts.clear();
    for (const [dependency, by] of counts) count({ dependency, by });
    for await (const changes of watchEdges(etcd, (revision ?? 0n) + 1n, signal)) {
      for (const change of changes) count(change);
      start();
    }
  };

  const work = async (): Promise<void> => {
    while (finishedJobs.size + toCheck.size > 0 && !signal.aborted) {
      const dependencies = [...finishedJobs].slice(0, BATCH_SIZE);
      for (const id of dependencies) finishedJobs.delete(id);
      for (const waiting of await Promise.all(dependencies.map((id) => readDependents(etcd, id, signal))))
        for (const id of waiting) toCheck.add(id);
      const ids = [...toCheck].slice(0, BATCH_SIZE);
      for (const id of ids) toCheck.delete(id);
      const { canceled, left: pendingIds } = await updateDependents(deps, ids, signal);
      for (const id of canceled) finishedJobs.add(id);
      for (const id of pendingIds) toCheck.add(id);
    }
  };
  const start = (): void => {
    if (isWorking || signal.aborted || finishedJobs.size + toCheck.size === 0) return;
    isWorking = true;
    void work()
      .catch((error: unknown) => {
        // The next sweep finds these jobs again.
        if (!signal.aborted) logger.warn({ err: error }, 'failed to process dependent jobs; retrying');
      })
      .finally(() => {
        isWorking = false;
        // Process anything that was added after the last iteration.
        start();
      });
  };

  void keepWatching(watchEdgeCounts, deps, signal);
  return {
    isAnyWaiting: () => dependentCounts.size > 0,
    notifyFinished: (ids) => {
      for (const id of ids) {
        recent.add(id);
        if (dependentCounts.has(id)) finishedJobs.add(id);
      }
      start();
    },
    check: (ids) => {
      for (const id of ids) toCheck.add(id);
      start();
    },
    updateNow: async (dependency, until) => {
      for (let finishedIds = [dependency]; finishedIds.length > 0;) {
        const waiting = (await Promise.all(finishedIds.map((id) => readDependents(etcd, id, until)))).flat();
        finishedIds = [];
        for (let offset = 0; offset < waiting.length; offset += BATCH_SIZE)
          finishedIds.push(
            ...(await updateDependents(deps, waiting.slice(offset, offset + BATCH_SIZE), until)).canceled,
          );
      }
    },
    sweep: async (until) => {
      const { edges, next } = await readEdges(etcd, { after: sweepCursor, limit: SWEEP_EDGES }, until);
      sweepCursor = next;
      const states = await readStates(etcd, [...new Set(edges.map(({ dependency }) => dependency))], until);
      const finishedEdges = edges.filter(({ dependency }) => states.get(dependency) !== 'open');
      for (const { dependency } of finishedEdges) finishedJobs.add(dependency);
      for (const edge of finishedEdges)
        if ((await readWaiting(etcd, edge.id, until)) === null)
          await deps.withChannel((channel) => channel.write(dropEdge(edge), { signal: until, retryUntilKnown: false }));
      start();
    },
  };
};

/** Creates a set of the most recent few thousand IDs, which is enough to cover the lag of a watch. */
const createRecent = () => {
  let current = new Set<string>();
  let before = new Set<string>();
  return {
    has: (id: string): boolean => current.has(id) || before.has(id),
    add: (id: string): void => {
      if (current.size >= MAX_RECENT_JOBS / 2) {
        before = current;
        current = new Set();
      }
      current.add(id);
    },
  };
};

const keepWatching = async (
  watchEdgeCounts: () => Promise<void>,
  { clock, logger }: DependentsDeps,
  signal: AbortSignal,
): Promise<void> => {
  while (!signal.aborted) {
    await watchEdgeCounts().catch((error: unknown) => {
      if (!signal.aborted && !isLearnerRejection(error))
        logger.warn({ err: error }, 'the watch on the job queue failed; restarting the watch');
    });
    await clock.sleep(RETRY_DELAY_MS, signal).catch(() => undefined);
  }
};

type Decision = { readonly id: string; readonly write: QueueWrite; readonly isCanceled: boolean };

type UpdateResult = {
  /** The jobs that were canceled. */
  readonly canceled: readonly string[];
  /** The jobs that still had conflicts after all tries. */
  readonly left: readonly string[];
};

/** Evaluates these dependent jobs and writes the resulting changes. */
const updateDependents = async (
  deps: DependentsDeps,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<UpdateResult> => {
  const canceled: string[] = [];
  let pendingIds: readonly string[] = [...new Set(ids)];
  for (let tries = 0; tries < MAX_TRIES && pendingIds.length > 0; tries += 1) {
    const decisions = (await Promise.all(pendingIds.map((id) => planDecision(deps, id, signal)))).filter(
      (decision): decision is Decision => decision !== null,
    );
    const failed: string[] = [];
    // After a conflict, write each job separately, so that one conflicting job does not block the others.
    for (const batch of tries === 0 ? splitIntoBatches(decisions) : decisions.map((decision) => [decision])) {
      const write = joinWrites(batch.map((decision) => decision.write));
      const { ok } = await deps.withChannel((channel) => channel.write(write, { signal, retryUntilKnown: false }));
      for (const { id, isCanceled } of batch) {
        if (!ok) failed.push(id);
        else if (isCanceled) canceled.push(id);
      }
    }
    pendingIds = failed;
  }
  return { canceled, left: pendingIds };
};

/**
 * Plans the write for one dependent job. Returns null if the job is not waiting or none of its dependencies has
 * finished.
 */
const planDecision = async (
  { etcd, clock }: DependentsDeps,
  id: string,
  signal: AbortSignal,
): Promise<Decision | null> => {
  const waiting = await readWaiting(etcd, id, signal);
  if (waiting === null) return null;
  const states = await readStates(etcd, waiting.awaits, signal);
  const nowMs = clock.now();
  const failed = waiting.awaits.find((dependency) => hasFailed(states.get(dependency)));
  if (failed !== undefined) {
    const error = { code: 'DEPENDENCY_FAILED', message: formatDependencyError(failed, states.get(failed)) };
    return {
      id,
      isCanceled: true,
      write: cancelWaitingJob(waiting, { error, nowMs }),
    };
  }
  const met = waiting.awaits.filter((dependency) => states.get(dependency) === 'succeeded');
  return met.length === 0 ? null : { id, isCanceled: false, write: meetDependencies(waiting, met, nowMs) };
};

const hasFailed = (state: DependencyState | undefined): boolean =>
  state === 'failed' || state === 'cancelled' || state === 'gone';

/** Formats the error message for a job whose dependency `id` did not succeed. */
export const formatDependencyError = (id: string, state: DependencyState | undefined): string => {
  if (state === 'failed') return `this job depends on job ${id}, which failed`;
  return state === 'cancelled'
    ? `this job depends on job ${id}, which was canceled`
    : `this job depends on job ${id}, which no longer exists`;
};

/** Groups decisions into batches that each fit in one transaction. */
const splitIntoBatches = (decisions: readonly Decision[]): readonly (readonly Decision[])[] => {
  const batches: Decision[][] = [];
  let ops = WRITE_OPS_MAX;
  let bytes = 0;
  for (const decision of decisions) {
    // Each job can update the counters of two phases in a different queue.
    ops += decision.write.ops.length + 2;
    const size = decision.write.ops.reduce((sum, op) => sum + (op.kind === 'put' ? op.value.length : 0), 0);
    bytes += size;
    if (ops > WRITE_OPS_MAX || bytes > WRITE_BYTES_MAX) {
      batches.push([]);
      bytes = size;
      ops = decision.write.ops.length + 2;
    }
    batches.at(-1)?.push(decision);
  }
  return batches;
};
