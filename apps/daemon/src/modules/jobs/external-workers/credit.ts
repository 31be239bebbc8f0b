/**
 * Claims jobs for an external worker, up to the credit that its claim request has granted. New jobs are claimed in the
 * transaction that enqueues them, and queued jobs in a transaction of their own. The claims wait here for a response.
 */
import { type ClaimJobsInput, SYNC_LIMITS } from '@quorate/core/api/workers';
import type { Clock } from '@quorate/kit/clock';
import { type Claimant, type LoadedClaim, newClaim } from '../lifecycle/claim';
import type { ExternalClaimer, ImmediateClaim } from '../lifecycle/enqueue';
import { type Picked, type PickResult, pickJobs } from '../lifecycle/pick-jobs';
import type { JobsEngine } from '../queue/engine';
import type { WriteChannel } from '../store/write-channel';

/** No more jobs are claimed while the undelivered jobs are this large. `sizeBytes` overestimates ASCII three times. */
const MAX_UNDELIVERED_BYTES = 12 * 1024 * 1024;

export type CreditDeps = {
  readonly clock: Clock;
  readonly random: () => number;
  readonly engine: Pick<JobsEngine, 'queueCache' | 'enqueuer'>;
  /** Returns false while the cluster is suspended, and until the fencing offset is known. */
  readonly canClaim: () => boolean;
  /** All workers on a replica share one channel, so that their claims never conflict with each other. */
  readonly withChannel: <T>(work: (channel: WriteChannel) => Promise<T>) => Promise<T>;
  readonly claim: (channel: WriteChannel, picked: readonly Picked[], claimant: Claimant) => Promise<LoadedClaim | null>;
};

/**
 * Returns true if a request may claim jobs of a class. It may not while no built-in worker is registered, because only
 * built-in workers recover the jobs of a lost external worker.
 */
const acceptsClass = ({ engine, canClaim }: CreditDeps, { kinds, queues }: ClaimJobsInput, queueId: string) => {
  const { kind, name = '' } = engine.queueCache.classes().get(queueId) ?? {};
  const isRequested = kind !== undefined && kinds.includes(kind) && queues?.includes(name) !== false;
  return isRequested && canClaim() && engine.queueCache.workerList().workers.length > 0;
};

const pickQueued = (deps: CreditDeps, input: ClaimJobsInput, max: number): PickResult => {
  const { queueCache } = deps.engine;
  return pickJobs(queueCache.open, {
    classes: [...queueCache.classes()]
      .filter(([queueId]) => acceptsClass(deps, input, queueId))
      .map(([queueId, { name }]) => ({
        queueId,
        queue: name,
        capacity: queueCache.limits.claimableCount(queueId),
        isShared: false,
      })),
    max,
    capacityOfKind: () => SYNC_LIMITS.jobs,
    assignment: { workerIndex: 0, workerCount: 1 },
    nowMs: deps.clock.monotonic(),
  });
};

const countJobs = (groups: readonly { readonly count: number }[]): number =>
  groups.reduce((sum, { count }) => sum + count, 0);

/** `claiming` resolves to null if the claim was rejected, and rejects if its result is unknown. */
const toImmediateClaim = ({ write, onCommitted }: ReturnType<typeof newClaim>) => {
  const { promise: claiming, resolve, reject } = Promise.withResolvers<LoadedClaim | null>();
  const claim: ImmediateClaim = {
    write,
    onCommitted: (revision, values) => resolve(onCommitted(revision, values)),
    onRejected: () => resolve(null),
    onUnknown: reject,
  };
  return { claim, claiming };
};

/** Keeps the claims from their start until they are taken, and accounts for their jobs. */
const createInbox = () => {
  const inFlight = new Set<Promise<void>>();
  const inbox = {
    claims: [] as LoadedClaim[],
    /** The number of jobs in `claims` and in the claims that are in flight. */
    jobs: 0,
    bytes: 0,
    /** Set once the result of a claim is unknown. */
    failure: null as { readonly error: unknown } | null,
    /** Called when a claim has been committed or has failed. */
    onResult: (): void => undefined,
    add: (claiming: Promise<LoadedClaim | null>): Promise<void> => {
      const settled = claiming
        .then(
          (claimed) => {
            if (claimed === null) return;
            inbox.claims.push(claimed);
            for (const { sizeBytes } of claimed.jobs) inbox.bytes += sizeBytes;
            inbox.jobs += claimed.jobs.length;
            inbox.onResult();
          },
          (error: unknown) => {
            inbox.failure ??= { error };
            inbox.onResult();
          },
        )
        .then(() => void inFlight.delete(settled));
      inFlight.add(settled);
      return settled;
    },
    settled: (): Promise<unknown> => Promise.all(inFlight),
  };
  return inbox;
};

/** Creates the credit of one turn. It claims nothing until `grant` is called. */
export const createCredit = (deps: CreditDeps, claimant: Claimant) => {
  const { queueCache, enqueuer } = deps.engine;
  const inbox = createInbox();
  let limit = 0;
  /** The number of jobs in the claims that are in flight. */
  let reserved = 0;
  let isClaimingQueued = false;
  /** True if queued jobs have prevented the latest immediate claim. */
  let isBlocked = false;
  let isAwaited = false;
  let stop = (): void => undefined;
  let claimNext = (): void => undefined;

  const free = (): number =>
    inbox.failure !== null || inbox.bytes > MAX_UNDELIVERED_BYTES ? 0 : limit - reserved - inbox.jobs;

  /**
   * Between two requests, queued jobs are claimed only if they prevent immediate claims. Otherwise, the next request
   * claims them all in one commit.
   */
  const claimQueued = (input: ClaimJobsInput): void => {
    const isWanted = isBlocked || (isAwaited && inbox.claims.length === 0);
    if (isClaimingQueued || !isWanted || pickQueued(deps, input, free()).picked.length === 0) return;
    isClaimingQueued = true;
    let count = 0;
    const claiming = deps.withChannel(async (channel) => {
      const { picked } = pickQueued(deps, input, free());
      count = countJobs(picked);
      reserved += count;
      return count === 0 ? null : deps.claim(channel, picked, claimant);
    });
    void inbox.add(claiming).then(() => {
      reserved -= count;
      isClaimingQueued = false;
      claimNext();
    });
  };

  /** An immediate claim never overtakes a queued job. */
  const toClaimer = (input: ClaimJobsInput): ExternalClaimer => ({
    accepts: (queueId) => acceptsClass(deps, input, queueId),
    propose: (desired, jobs) => {
      const count = countJobs(desired);
      const guard = queueCache.limits.guardIfUnlimited(desired.map(({ queueId }) => queueId));
      if (guard === null || count > free()) return null;
      const queued = pickQueued(deps, input, 1);
      isBlocked = queued.picked.length > 0 || !queued.isComplete;
      if (isBlocked) {
        claimQueued(input);
        return null;
      }
      const compares = [...claimant.compares, ...guard.compares];
      const { claim, claiming } = toImmediateClaim(
        newClaim({ ...deps, queueCache }, { ...claimant, compares }, jobs()),
      );
      reserved += count;
      void inbox.add(claiming).then(() => {
        reserved -= count;
        claimNext();
      });
      return claim;
    },
  });

  return {
    /** Replaces the credit with that of a waiting request. `onResult` is called when `hasResult` may have changed. */
    grant: (input: ClaimJobsInput, onResult: () => void): void => {
      stop();
      limit = input.max;
      isAwaited = true;
      inbox.onResult = onResult;
      claimNext = () => claimQueued(input);
      const unsubscribe = queueCache.listen(claimNext);
      // The result of an immediate claim can stay unknown, and only `holding` recovers its jobs in that case.
      const endOffer = input.holding === undefined ? null : enqueuer.offerTo(toClaimer(input));
      stop = () => {
        unsubscribe();
        endOffer?.();
        stop = () => undefined;
        claimNext = () => undefined;
      };
      claimNext();
    },
    hasResult: (): boolean => inbox.claims.length > 0 || inbox.failure !== null,
    /** Returns the error of a claim that may have been committed, or null. Nothing is claimed after such an error. */
    failure: () => inbox.failure,
    /** Removes the committed claims, and subtracts their jobs from the credit. */
    take: (): readonly LoadedClaim[] => {
      limit -= inbox.jobs;
      isAwaited = false;
      inbox.jobs = 0;
      inbox.bytes = 0;
      return inbox.claims.splice(0);
    },
    /** Starts no further claims until the next `grant`. Resolves when no claim is in flight, and never rejects. */
    stop: (): Promise<unknown> => {
      stop();
      return inbox.settled();
    },
  };
};
export type Credit = ReturnType<typeof createCredit>;
