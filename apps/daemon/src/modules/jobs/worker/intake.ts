/**
 * Feeds jobs to a built-in worker. The intake claims queued jobs, and lets the writer claim new jobs in the transaction
 * that creates them.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { hasReservedCapacity } from '@quorate/core/jobs/built-in-kinds';
import { isLocalClass } from '@quorate/core/jobs/job-class';
import { createClaim, type LoadedClaim, newClaim } from '../lifecycle/claim';
import type { LocalWorker } from '../lifecycle/enqueue';
import { HEAD_START_MS, type Picked, type PickOptions, pickJobs } from '../lifecycle/pick-jobs';
import { createBatcher } from '../store/batcher';
import { toJobClass } from '../store/queues-store';
import { getWorkerProcess, registered } from '../store/worker-store';
import { createWriteChannel, type WriteChannel } from '../store/write-channel';
import { toJobType, type WorkerCapacity } from './capacity';
import { getChannelName, type WorkerDeps, type WorkerSession } from './worker-deps';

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

/** Returns the job classes that a session may run, each with its free capacity. */
const listRunnableClasses = (
  { queueCache, capacities }: WorkerDeps,
  { replica, concurrency, isLong }: WorkerSession['options'],
  capacity: WorkerCapacity,
): PickOptions['classes'] =>
  [...queueCache.classes()].flatMap(([queueId, record]) => {
    if ((record.isLong === true) !== isLong || !isLocalClass(toJobClass(record), replica)) return [];
    const { name: queue, project } = record;
    const { limits } = queueCache;
    let replicaCapacity = limits.getRules(queueId)?.replicaLimit ?? Number.POSITIVE_INFINITY;
    for (const session of capacities) replicaCapacity -= session.usedBy(queue);
    if (hasReservedCapacity(queue)) replicaCapacity = Math.min(replicaCapacity, concurrency - capacity.usedBy(queue));
    const jobClass = {
      queueId,
      queue,
      capacity: Math.min(replicaCapacity, limits.claimableCount(queueId)),
      isShared: record.replica === undefined,
    };
    if (project === undefined) return [jobClass];
    return [{ ...jobClass, ...capacity.ofProject(project) }];
  });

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

  const getRunnableClasses = () => listRunnableClasses(deps, options, capacity);

  const pick = (classes: PickOptions['classes'], max: number) => {
    const { workers } = queueCache.workerList();
    const assignment = {
      workerIndex: Math.max(0, workers.map(getWorkerProcess).indexOf(getWorkerProcess(worker.id))),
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
  const getChannelGroup = ({ queueId, queue }: PickOptions['classes'][number]) => {
    if (hasReservedCapacity(queue)) return 'reserved';
    return limits.isLimited(queueId) ? 'limited' : 'unlimited';
  };
  const next = (group: ReturnType<typeof getChannelGroup>): readonly Picked[] | null => {
    const max = group === 'reserved' ? concurrency : capacity.free();
    if (!isOpen() || max <= 0) return null;
    const classes = getRunnableClasses().filter((jobClass) => getChannelGroup(jobClass) === group);
    const { picked, hasDeferred } = pick(classes, max);
    // The timer is canceled when the worker stops.
    if (hasDeferred && !isRetryScheduled)
      void clock.sleep(HEAD_START_MS, signal).then(retryAfterHeadStart, () => undefined);
    isRetryScheduled ||= hasDeferred;
    return picked.length === 0 ? null : picked;
  };

  const send = async (channel: WriteChannel, picked: readonly Picked[]): Promise<void> => {
    // All jobs of a claim belong to the same project, or to none.
    const project = queueCache.classes().get(picked[0]?.queueId ?? '')?.project ?? null;
    const reserve = (sign: number): void => {
      for (const { queue, entry, count } of picked)
        capacity.reserve({ queue, kind: entry.kind, project }, sign * count);
    };
    reserve(1);
    const claimed = await claim(channel, picked, claimant).catch(async (error: unknown) => {
      if (isAppError(error, 'NO_SPACE')) await clock.sleep(NO_SPACE_DELAY_MS, signal).catch(() => undefined);
      else lost(error);
      return null;
    });
    reserve(-1);
    startJobs(claimed);
  };

  const createChannels = (...names: string[]) =>
    names.map((name) => createWriteChannel(etcd, getChannelName(options, name)));
  // Queues with a cluster-wide limit or reserved capacity have their own channels, so that no group delays another.
  const batchers = [
    createBatcher(createChannels('c0', 'c2'), { next: () => next('unlimited'), send }),
    createBatcher(createChannels('c1'), { next: () => next('limited'), send }),
    createBatcher(createChannels('c3'), { next: () => next('reserved'), send }),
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
    const share = Math.ceil(concurrency / Math.max(1, queueCache.workerList().workers.length)) - capacity.active();
    const guard = limits.guardIfUnlimited(desired.map(({ queueId }) => queueId));
    if (!isOpen() || guard === null || count > Math.min(share, capacity.free())) return null;
    const classes = getRunnableClasses();
    const hasCapacity = ({ queueId, record }: (typeof desired)[number]): boolean => {
      const jobClass = classes.find((group) => group.queueId === queueId);
      const ofKind = (jobClass?.shareOfKind ?? capacity.capacityOfKind)(record.kind);
      return count <= Math.min(ofKind, jobClass?.capacity ?? 0, jobClass?.share ?? count);
    };
    const queued = desired.every(hasCapacity) ? pick(classes, 1) : null;
    if (queued === null || queued.picked.length > 0 || !queued.isComplete) return null;
    const pendingClaim = newClaim(deps, { ...claimant, compares: [...claimant.compares, ...guard.compares] }, jobs());
    const finishClaim = (claimed: LoadedClaim | null): void => {
      for (const group of desired) capacity.reserve(toJobType(group.record), -group.count);
      startJobs(claimed);
    };
    for (const group of desired) capacity.reserve(toJobType(group.record), group.count);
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
