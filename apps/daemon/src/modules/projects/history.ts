/**
 * Deletes a project's oldest events and finished jobs when the project has more than its budgets allow. Jobs and guests
 * also cause such records, so a limit on requests alone would not bound them. Only the etcd leader's replica does this.
 */

import { isAppError } from '@quorate/core/errors/app-error';
import { getJobProject } from '@quorate/core/jobs/job-access';
import { type BudgetedProject, getBudget } from '@quorate/core/projects/budgets';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../platform/context';
import { keysForResource } from '../../platform/store/keys';
import type { JobQueue } from '../jobs/service';
import { getCachedProject } from '../resources/admission/record-budgets';
import { createProjectsStore } from '../resources/definitions/project';

type HistoryContext = Pick<ServiceContext, 'clock' | 'logger' | 'observer' | 'resources' | 'signal' | 'stores'>;
/** An event or a finished job. `atMs` is when it was created, and `project` is null for the cluster. */
type Item = { readonly id: string; readonly project: string | null; readonly atMs: number };

/** The events or the finished jobs of all projects. */
export type History = {
  /** A project keeps one item for this many bytes of its budget `recordBytes`. */
  readonly bytesPerItem: number;
  /** Yields at least the items that were created since a time in Unix milliseconds, in any order. */
  readonly scan: (sinceMs: number, signal: AbortSignal) => AsyncIterable<Item>;
  /** Deletes items, and ignores those that are already gone. */
  readonly remove: (ids: readonly string[], signal: AbortSignal) => Promise<void>;
};

const TRIM_INTERVAL_MS = 5 * 60_000;
/** A scan overlaps the previous one, because a job appears only when it has finished. */
const OVERLAP_MS = 15 * 60_000;
/** A full scan finds the jobs that took longer than the overlap, and forgets the items that have expired. */
const FULL_SCAN_INTERVAL_MS = 24 * 3_600_000;
const PAGE_SIZE = 200;

/**
 * Returns a function that trims one history. It remembers the IDs of the retained items, so that a later call reads
 * only the new items.
 */
export const createTrimmer = (
  { bytesPerItem, scan, remove }: History,
  getProject: (name: string) => BudgetedProject,
) => {
  const getLimit = (project: string): number => Math.ceil(getBudget(getProject(project), 'recordBytes') / bytesPerItem);
  /** The creation times of the known items, by project and ID. */
  const known = new Map<string, Map<string, number>>();
  let scannedAtMs = Number.NEGATIVE_INFINITY;
  let fullyScannedAtMs = Number.NEGATIVE_INFINITY;
  return async (nowMs: number, signal: AbortSignal): Promise<void> => {
    const isFullScan = nowMs - fullyScannedAtMs >= FULL_SCAN_INTERVAL_MS;
    if (isFullScan) known.clear();
    for await (const { id, project, atMs } of scan(isFullScan ? 0 : scannedAtMs - OVERLAP_MS, signal))
      if (project !== null && Number.isFinite(getLimit(project)))
        known.set(project, (known.get(project) ?? new Map<string, number>()).set(id, atMs));
    scannedAtMs = nowMs;
    if (isFullScan) fullyScannedAtMs = nowMs;
    for (const [project, items] of known) {
      const newestFirst = [...items].sort(([, a], [, b]) => b - a).map(([id]) => id);
      const excess = newestFirst.slice(getLimit(project));
      if (excess.length > 0) await remove(excess, signal);
      for (const id of excess) items.delete(id);
    }
  };
};

export const toEventHistory = (events: Pick<HistoryContext['stores']['events'], 'page' | 'remove'>): History => ({
  bytesPerItem: 2_048,
  scan: async function* (sinceMs, signal) {
    for (let before: string | undefined; ;) {
      const page = await events.page({ limit: PAGE_SIZE, before }, signal);
      const items = page.events.map(({ id, project, at }) => ({ id, project: project ?? null, atMs: Date.parse(at) }));
      yield* items;
      if (!page.more || items.some(({ atMs }) => atMs < sinceMs)) return;
      before = page.lastId;
    }
  },
  remove: events.remove,
});

const toJobHistory = (jobs: JobQueue['jobs']): History => ({
  bytesPerItem: 8_192,
  scan: async function* (sinceMs, signal) {
    for (const phase of ['succeeded', 'failed', 'cancelled'] as const)
      for (let cursor: string | undefined; ;) {
        const page = await jobs.list({ phase, limit: PAGE_SIZE, cursor }, signal);
        const items = page.jobs.map((job) => ({
          id: job.id,
          project: getJobProject(job),
          atMs: Date.parse(job.createdAt),
        }));
        yield* items;
        if (page.nextCursor === null || items.some(({ atMs }) => atMs < sinceMs)) break;
        cursor = page.nextCursor;
      }
  },
  remove: async (ids, signal) => {
    const isFinished = ({ phase }: { readonly phase: string }) => ['succeeded', 'failed', 'cancelled'].includes(phase);
    for (const id of ids)
      try {
        // An operator may have retried the job since the scan.
        if (isFinished(await jobs.show(id, signal))) await jobs.remove(id, signal);
      } catch (error) {
        if (!isAppError(error, 'NOT_FOUND') && !isAppError(error, 'JOB_NOT_ALLOWED')) throw error;
      }
  },
});

/** Starts the loop. In a cluster that has never changed or created a project, it reads no history. */
export const startHistoryTrimming = (context: HistoryContext, jobs: JobQueue['jobs']): void => {
  const { clock, logger, observer, resources, signal } = context;
  const trimmers = [toEventHistory(context.stores.events), toJobHistory(jobs)].map((history) =>
    createTrimmer(history, (name) => getCachedProject(resources, name)),
  );
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (!observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    // This read does not start the shared watch, which a cluster that only runs jobs does not need.
    const range = { prefix: keysForResource('projects').prefix, limit: 1, keysOnly: true, serializable: true };
    if ((await resources.etcd.range(range, { signal: runSignal })).kvs.length === 0) return;
    const projects = await createProjectsStore(resources).read(runSignal);
    // An unreadable project may have larger budgets than the defaults.
    if (projects.unreadable().length > 0) return;
    for (const trim of trimmers) await trim(clock.now(), runSignal);
  };
  runLoop({ name: 'project-history', everyMs: TRIM_INTERVAL_MS, signal, logger, run });
};
