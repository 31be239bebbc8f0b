/**
 * Tracks the capacity of a built-in worker. Capacity is reserved before a claim is sent, so the concurrency limits of
 * the worker, its queues, its kinds and the projects are never exceeded. See "Job slots" in ../DESIGN.md.
 */
import { hasReservedCapacity } from '@quorate/core/jobs/built-in-kinds';
import { getChargedProject } from '@quorate/core/jobs/job-access';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import type { AnyJobKind } from '../job-kind';

/** Running jobs and jobs with unwritten outcomes together may not exceed this multiple of the concurrency. */
const MAX_HELD_FACTOR = 3;

type JobType = { readonly queue: string; readonly kind: string; readonly project: string | null };

/** Returns the limits that a job counts toward. */
export const toJobType = (record: JobRecord): JobType => ({
  queue: record.queue,
  kind: record.kind,
  project: getChargedProject(record),
});

/**
 * Returns how many more slots a project may take, so that it never holds more than stay free. One project gets half of
 * the slots, and slots are left for the next project. This is the "dynamic threshold" of Choudhury and Hahne (1998).
 */
const getShare = (free: number, used: number): number => Math.max(0, Math.ceil((free - used) / 2));

/**
 * Creates the tracker. Worker capacity is freed when a handler returns (`onJobFinished`). All other capacity is freed
 * when the outcome is stored (`written`). Jobs in the queues with reserved capacity do not count toward `free`.
 */
export const createCapacity = (concurrency: number, kinds: ReadonlyMap<string, Pick<AnyJobKind, 'concurrency'>>) => {
  const byQueue = new Map<string, number>();
  const byKind = new Map<string, number>();
  const byProject = new Map<string, number>();
  const byProjectAndKind = new Map<string, number>();
  const general = { active: 0, held: 0 };
  const reserved = { active: 0, held: 0 };
  let heldByProjects = 0;
  const getPool = (queue: string) => (hasReservedCapacity(queue) ? reserved : general);
  const add = (counts: Map<string, number>, key: string, delta: number) =>
    counts.set(key, (counts.get(key) ?? 0) + delta);
  const adjustHeld = ({ queue, kind, project }: JobType, delta: number): void => {
    getPool(queue).held += delta;
    add(byQueue, queue, delta);
    add(byKind, kind, delta);
    if (project === null) return;
    heldByProjects += delta;
    add(byProject, project, delta);
    add(byProjectAndKind, `${project} ${kind}`, delta);
  };
  const capacityOfKind = (kind: string): number =>
    (kinds.get(kind)?.concurrency ?? Number.POSITIVE_INFINITY) - (byKind.get(kind) ?? 0);
  return {
    free: (): number => Math.min(concurrency - general.active, MAX_HELD_FACTOR * concurrency - general.held),
    active: (): number => general.active + reserved.active,
    held: (): number => general.held + reserved.held,
    usedBy: (queue: string): number => byQueue.get(queue) ?? 0,
    capacityOfKind,
    /** Returns how many more jobs a project may start, in total and of one kind. Neither is negative. */
    ofProject: (project: string) => ({
      share: getShare(concurrency - heldByProjects, byProject.get(project) ?? 0),
      shareOfKind: (kind: string): number =>
        getShare(capacityOfKind(kind), byProjectAndKind.get(`${project} ${kind}`) ?? 0),
    }),
    /** Reserves capacity for `count` jobs. A negative count releases the reservation. */
    reserve: (job: JobType, count: number): void => {
      getPool(job.queue).active += count;
      adjustHeld(job, count);
    },
    onJobFinished: (queue: string): void => {
      getPool(queue).active -= 1;
    },
    written: (job: JobType): void => adjustHeld(job, -1),
  };
};
export type WorkerCapacity = ReturnType<typeof createCapacity>;
