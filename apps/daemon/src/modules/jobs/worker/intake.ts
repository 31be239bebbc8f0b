/**
 * Feeds jobs to a built-in worker. The intake claims queued jobs, and lets the writer claim new jobs in the transaction
 * that creates them.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { isLocalClass } from '@quorate/core/jobs/job-class';
import { createClaim, type LoadedClaim, newClaim } from '../lifecycle/claim';
import type { LocalWorker } from '../lifecycle/enqueue';
import { HEAD_START_MS, type Picked, type PickOptions, pickJobs } from '../lifecycle/pick-jobs';
import { createBatcher } from '../store/batcher';
import { createLane, type Lane } from '../store/lane';
import { toJobClass } from '../store/queues-store';
import { registered } from '../store/worker-store';
import type { WorkerCapacity } from './capacity';
import type { WorkerDeps, WorkerSession } from './worker-deps';

/** The delay between tries while the etcd database is full. */
const NO_SPACE_DELAY_MS = 1_000;

type IntakeHooks = {
  readonly capacity: WorkerCapacity;
  readonly isOpen: () => boolean;
  /**
   * Starts the claimed jobs, or receives null if nothing was claimed. The capacity that was reserved for the claim has
   * been released by then.
   */
  readonly startJobs: (claimed: LoadedClaim | null) => void;
};

/**
 * Creates the intake for one worker session. `wake` triggers a claim of queued jobs, and `propose` is called by the
 * writer.
 */
export const createIntake = (
  deps: WorkerDeps,
  { options, worker, lost, signal }: WorkerSession,
  { capacity, isOpen, startJobs }: IntakeHooks,
) => {
  const { etcd, queueCache, clock, random } = deps;
  const { replica, concurrency } = options;
  const { limits } = queueCache;
  const claimant = { worker: worker.id, replica, compares: [registered(worker)] };
  const claim = createClaim({ etcd, queueCache, clock, random, signal });
  let isRetryScheduled = false;

  /** Returns the job classes that this worker may run, each with its free capacity. */
  const getRunnableClasses = (): PickOptions['classes'] =>
    [...queueCache.classes()].flatMap(([queueId, record]) => {
      if (!isLocalClass(toJobClass(record), replica)) return [];
      const replicaCapacity =
        (limits.getRules(queueId)?.replicaLimit ?? Number.POSITIVE_INFINITY) - capacity.usedBy(record.name);
      return [
        {
          queueId,
          queue: record.name,
          capacity: Math.min(replicaCapacity, limits.claimableCount(queueId)),
          isShared: record.replica === undefined,
        },
      ];
    });

  const pick = (classes: PickOptions['classes'], max: number) => {
    const { workers } = queueCache.roster();
    const assignment = {
      workerIndex: Math.max(0, workers.indexOf(worker.id)),
      workerCount: Math.max(1, workers.length),
    };
    return pickJobs(queueCache.open, {
      classes,
      max,
      capacityOfKind: capacity.capacityOfKind,
      assignment,
      nowMs: clock.monotonic(),
    });
  };

  const retryAfterHeadStart = (): void => {
    isRetryScheduled = false;
    wake();
  };
  const next = (isLimited: boolean): readonly Picked[] | null => {
    if (!isOpen() || capacity.free() <= 0) return null;
    const classes = getRunnableClasses().filter(({ queueId }) => limits.isLimited(queueId) === isLimited);
    const { picked, hasDeferred } = pick(classes, capacity.free());
    // The timer is canceled when the worker stops.
    if (hasDeferred && !isRetryScheduled)
      void clock.sleep(HEAD_START_MS, signal).then(retryAfterHeadStart, () => undefined);
    isRetryScheduled ||= hasDeferred;
    return picked.length === 0 ? null : picked;
  };

  const send = async (lane: Lane, picked: readonly Picked[]): Promise<void> => {
    const reserve = (sign: number): void => {
      for (const { queue, entry, count } of picked) capacity.reserve({ queue, kind: entry.kind }, sign * count);
    };
    reserve(1);
    const claimed = await claim(lane, picked, claimant).catch(async (error: unknown) => {
      if (isAppError(error, 'NO_SPACE')) await clock.sleep(NO_SPACE_DELAY_MS, signal).catch(() => undefined);
      else lost(error);
      return null;
    });
    reserve(-1);
    startJobs(claimed);
  };

  const createLanes = (...names: string[]) => names.map((name) => createLane(etcd, `${replica}-${name}`));
  // Queues with a cluster-wide limit use a separate lane, so that their claims do not delay other queues.
  const batchers = [
    createBatcher(createLanes('c0', 'c2'), { next: () => next(false), send }),
    createBatcher(createLanes('c1'), { next: () => next(true), send }),
  ];
  const wake = (): void => {
    for (const batcher of batchers) batcher.wake();
  };

  /**
   * Claims new jobs immediately only within this worker's fair share, so that the jobs of one busy replica spread over
   * all workers, and only if they would not overtake a queued job.
   */
  const propose: LocalWorker['propose'] = (desired, jobs) => {
    const count = desired.reduce((sum, group) => sum + group.count, 0);
    const share = Math.ceil(concurrency / Math.max(1, queueCache.roster().workers.length)) - capacity.active();
    const guard = limits.guardIfUnlimited(desired.map(({ queueId }) => queueId));
    if (!isOpen() || guard === null || count > Math.min(share, capacity.free())) return null;
    const classes = getRunnableClasses();
    const hasCapacity = ({ queueId, record }: (typeof desired)[number]): boolean =>
      count <=
      Math.min(capacity.capacityOfKind(record.kind), classes.find((group) => group.queueId === queueId)?.capacity ?? 0);
    const queued = desired.every(hasCapacity) ? pick(classes, 1) : null;
    if (queued === null || queued.picked.length > 0 || !queued.isComplete) return null;
    const pendingClaim = newClaim(deps, { ...claimant, compares: [...claimant.compares, ...guard.compares] }, jobs());
    const finishClaim = (claimed: LoadedClaim | null): void => {
      for (const group of desired) capacity.reserve(group.record, -group.count);
      startJobs(claimed);
    };
    for (const group of desired) capacity.reserve(group.record, group.count);
    // If the result of the claim is unknown, the worker session must end, so that other workers recover the claim.
    return {
      write: pendingClaim.write,
      onCommitted: (revision, values) => finishClaim(pendingClaim.onCommitted(revision, values)),
      onRejected: () => finishClaim(null),
      onUnknown: lost,
    };
  };

  return { wake, propose };
};
