/**
 * Chooses the jobs for the next claim, by priority and then by age. To avoid conflicts, each entry is assigned to one
 * worker by its ID, and other workers take it only after a short delay.
 */
import { getJobRank, getPageCounter } from '@quorate/core/jobs/job-id';
import { countSlots } from '@quorate/core/jobs/slots';
import type { OpenEntry } from '../store/open-store';
import type { Offer, Offers } from './offers';

/** How long an entry is reserved for its assigned worker. */
export const HEAD_START_MS = 25;
/** The limits per transaction. An entry needs two operations, and a class needs a counter and a guard. */
const ENTRIES_MAX = 45;
const CLASSES_MAX = 8;
/** The maximum number of jobs per claim, because each outcome rewrites the claim. */
const JOBS_MAX = 500;

export type PickOptions = {
  /**
   * The classes to pick from. `capacity` is the number of jobs that may still start in the queue. `isShared` is true if
   * other workers also run the class.
   */
  readonly classes: readonly {
    readonly queueId: string;
    readonly queue: string;
    readonly capacity: number;
    readonly isShared: boolean;
    /** For the class of a project, returns how many more jobs of a kind the project may start. */
    readonly shareOfKind?: ((kind: string) => number) | undefined;
    /** For the class of a project, the number of jobs of any kind that the project may start. */
    readonly share?: number | undefined;
  }[];
  readonly max: number;
  readonly capacityOfKind: (kind: string) => number;
  /** This worker's index (`at`) and the number of workers (`of`). */
  readonly assignment: { readonly workerIndex: number; readonly workerCount: number };
  readonly nowMs: number;
};
/** The first `count` jobs of an entry, with the entry as it was when it was picked. */
export type Picked = {
  readonly offer: Offer;
  readonly entry: OpenEntry;
  readonly queueId: string;
  readonly queue: string;
  readonly count: number;
};
/**
 * The result of a pick. `hasDeferred` is true if more jobs become available after a head start. `isComplete` is true if
 * all queued jobs of these classes are cached.
 */
export type PickResult = {
  readonly picked: readonly Picked[];
  readonly hasDeferred: boolean;
  readonly isComplete: boolean;
};

type Candidate = Omit<Picked, 'count'> & { readonly order: string; readonly isAssigned: boolean };

/**
 * Picks the jobs for one claim transaction, skipping kinds without capacity. Requests more entries of a class whose
 * cached entries run out.
 */
export const pickJobs = (source: Pick<Offers, 'of' | 'loadMore'>, options: PickOptions): PickResult => {
  const candidates: Candidate[] = [];
  let hasDeferred = false;
  let isComplete = true;
  for (const jobClass of options.classes) {
    if (jobClass.capacity <= 0 || jobClass.share === 0 || options.max <= 0) continue;
    const cached = source.of(jobClass.queueId);
    const found = findCandidates(cached.offers, jobClass, options);
    if (!found.isEnough) source.loadMore(jobClass.queueId);
    candidates.push(...found.candidates);
    hasDeferred ||= found.hasDeferred;
    isComplete &&= cached.isComplete;
  }
  candidates.sort((first, second) => (first.order < second.order ? -1 : 1));
  return { picked: takeWithinLimits(candidates, options), hasDeferred, isComplete };
};

const findCandidates = (
  offers: readonly Offer[],
  { queueId, queue, capacity, isShared, shareOfKind }: PickOptions['classes'][number],
  { max, capacityOfKind, assignment, nowMs }: PickOptions,
) => {
  const candidates: Candidate[] = [];
  let jobs = 0;
  let assignedEntries = 0;
  let otherEntries = 0;
  let hasDeferred = false;
  for (const offer of offers) {
    const { entry } = offer;
    if (offer.isBusy || capacityOfKind(entry.kind) <= 0 || shareOfKind?.(entry.kind) === 0) continue;
    const isAssigned = !isShared || getPageCounter(entry.id) % assignment.workerCount === assignment.workerIndex;
    const isEarly = !isAssigned && nowMs - offer.sinceMs < HEAD_START_MS;
    hasDeferred ||= isEarly;
    if (isEarly || (!isAssigned && otherEntries >= ENTRIES_MAX)) continue;
    const rank = getJobRank(entry.id);
    candidates.push({ offer, entry, queueId, queue, order: `${rank[0]}${isAssigned ? 0 : 1}${rank}`, isAssigned });
    if (isAssigned) {
      jobs += countSlots(entry.slots);
      assignedEntries += 1;
    } else otherEntries += 1;
    if (jobs >= Math.min(max, capacity) || assignedEntries >= ENTRIES_MAX)
      return { candidates, hasDeferred, isEnough: true };
  }
  return { candidates, hasDeferred, isEnough: false };
};

/**
 * Takes candidates up to the limits. Entries of this worker and of other workers are never mixed, so that a contested
 * entry cannot fail an otherwise safe claim. The jobs of a project are claimed alone, because its share depends on what
 * the other projects run.
 */
const takeWithinLimits = (
  candidates: readonly Candidate[],
  { classes, max, capacityOfKind }: PickOptions,
): readonly Picked[] => {
  const picked: Picked[] = [];
  const byQueue = new Map(classes.map(({ queue, capacity }) => [queue, capacity]));
  const byKind = new Map<string, number>();
  const used = new Set<string>();
  const projectClasses = new Map(
    classes.flatMap((entry) => (entry.share === undefined ? [] : [[entry.queueId, entry]])),
  );
  const project = projectClasses.get(candidates[0]?.queueId ?? '');
  let remaining = Math.min(max, JOBS_MAX, project?.share ?? JOBS_MAX);
  for (const { offer, entry, queueId, queue, isAssigned } of candidates) {
    if (projectClasses.get(queueId) !== project) break;
    const queueCapacity = byQueue.get(queue) ?? 0;
    const kindCapacity = byKind.get(entry.kind) ?? (project?.shareOfKind ?? capacityOfKind)(entry.kind);
    const count = Math.min(remaining, queueCapacity, kindCapacity, countSlots(entry.slots));
    if (count <= 0) continue;
    if (
      isAssigned !== candidates[0]?.isAssigned ||
      picked.length >= ENTRIES_MAX ||
      used.add(queueId).size > CLASSES_MAX
    )
      break;
    picked.push({ offer, entry, queueId, queue, count });
    byQueue.set(queue, queueCapacity - count);
    byKind.set(entry.kind, kindCapacity - count);
    remaining -= count;
  }
  return picked;
};
