/** Decides which jobs a claim request of an external worker gets: queued jobs, or jobs that are being enqueued. */
import { type ClaimJobsInput, SYNC_LIMITS } from '@quorate/core/api/workers';
import type { Clock } from '@quorate/kit/clock';
import { type Claimant, type LoadedClaim, newClaim } from '../lifecycle/claim';
import { type PickOptions, type PickResult, pickJobs } from '../lifecycle/pick-jobs';
import type { JobsEngine } from '../queue/engine';

export type ExternalPickDeps = {
  readonly clock: Clock;
  readonly random: () => number;
  readonly engine: Pick<JobsEngine, 'queueCache' | 'enqueuer'>;
  /** Returns false while the cluster is suspended, and until the fencing offset is known. */
  readonly canClaim: () => boolean;
};

/**
 * Returns the job classes that a request may claim. There are none while no built-in worker is registered, because only
 * built-in workers recover the jobs of a lost external worker.
 */
const getClasses = (
  { engine, canClaim }: ExternalPickDeps,
  { kinds, queues }: ClaimJobsInput,
): PickOptions['classes'] => {
  const { queueCache } = engine;
  if (!canClaim() || queueCache.workerList().workers.length === 0) return [];
  return [...queueCache.classes()]
    .filter(([, { name, kind }]) => kind !== undefined && kinds.includes(kind) && queues?.includes(name) !== false)
    .map(([queueId, { name }]) => ({
      queueId,
      queue: name,
      capacity: queueCache.limits.claimableCount(queueId),
      isShared: false,
    }));
};

export const pickForRequest = (deps: ExternalPickDeps, input: ClaimJobsInput): PickResult =>
  pickJobs(deps.engine.queueCache.open, {
    classes: getClasses(deps, input),
    max: input.max,
    capacityOfKind: () => SYNC_LIMITS.jobs,
    assignment: { workerIndex: 0, workerCount: 1 },
    nowMs: deps.clock.monotonic(),
  });

/**
 * Lets the transaction that enqueues jobs on this replica also claim them for a waiting request, which saves a commit.
 * At most one such claim is made, and never one that would overtake a queued job.
 *
 * @param onProposed - Called when a transaction includes the claim.
 * @returns A function that ends the offer. It returns the pending claim, or null if there is none. The claim resolves
 *   to null if it was rejected, and it rejects if its result is unknown.
 */
export const acceptNewJobs = (
  deps: ExternalPickDeps,
  { input, claimant }: { readonly input: ClaimJobsInput; readonly claimant: Claimant },
  onProposed: () => void,
): (() => Promise<LoadedClaim | null> | null) => {
  const { queueCache, enqueuer } = deps.engine;
  let pending: Promise<LoadedClaim | null> | null = null;
  const endOffer = enqueuer.offerTo((desired, jobs) => {
    if (pending !== null || desired.reduce((sum, { count }) => sum + count, 0) > input.max) return null;
    const classes = getClasses(deps, input);
    const queueIds = desired.map(({ queueId }) => queueId);
    if (!queueIds.every((id) => classes.some(({ queueId }) => queueId === id))) return null;
    const guard = queueCache.limits.guardIfUnlimited(queueIds);
    const queued = pickForRequest(deps, input);
    if (guard === null || queued.picked.length > 0 || !queued.isComplete) return null;
    const compares = [...claimant.compares, ...guard.compares];
    const claim = newClaim({ ...deps, queueCache }, { ...claimant, compares }, jobs());
    let resolve: (claimed: LoadedClaim | null) => void;
    let reject: (error: unknown) => void;
    pending = new Promise((onResolved, onRejected) => {
      resolve = onResolved;
      reject = onRejected;
    });
    pending.catch(() => undefined);
    onProposed();
    return {
      write: claim.write,
      onCommitted: (revision, values) => resolve(claim.onCommitted(revision, values)),
      onRejected: () => resolve(null),
      onUnknown: (error) => reject(error),
    };
  });
  return () => {
    endOffer();
    return pending;
  };
};
