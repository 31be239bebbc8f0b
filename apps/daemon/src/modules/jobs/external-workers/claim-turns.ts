/**
 * Lets consecutive claim requests of a worker share one rewrite of its registration, and one credit.
 *
 * A replica starts a turn by rewriting the registration, and all claims of the turn compare that revision. While the
 * registration keeps the revision, only this replica can have claimed jobs for the worker. If no request or claim of the
 * turn has failed, the replica knows every job that the worker may hold.
 */
import type { ClaimJobsInput } from '@quorate/core/api/workers';
import { keys } from '../../../platform/store/keys';
import { type ExternalRegistry, type ExternalWorker, hasRequested } from '../store/external-registry';
import { unchanged } from '../store/records';
import { type Credit, type CreditDeps, createCredit } from './credit';

export type ClaimTurn = {
  /** The result of `registry.call`. The registration keeps this revision until another turn starts. */
  readonly calledAt: bigint;
  readonly credit: Credit;
  /**
   * The fencing tokens of at least all jobs that were delivered to the worker and are still claimed, by job ID. Null
   * until the worker's claims have been read in this turn.
   */
  claimed: Map<string, string> | null;
  /** Ends the credit if the next request does not arrive in time. */
  expiry?: NodeJS.Timeout;
  /** The release of the turn's undelivered jobs, which the next turn must not deliver. It never rejects. */
  releasing: Promise<unknown> | null;
  /** True once this replica has begun the worker's next turn. */
  isReplaced: boolean;
};
type StoredTurn = ClaimTurn & {
  untilMs: number;
  isInUse: boolean;
  /** The registration as it was last read, and the monotonic time before that read and a renewal of the lease. */
  checked: { readonly worker: ExternalWorker; readonly atMs: number } | null;
};
type TurnRequest = { readonly worker: ExternalWorker; readonly input: ClaimJobsInput; readonly signal: AbortSignal };

/** A replica forgets a turn this long after the start of its latest request, which waits for at most a minute. */
const TURN_MS = 90_000;
/** For this long after a read of the registration and a renewal of the lease, the requests of a turn need neither. */
export const CHECK_VALID_SECONDS = 1;

/** Returns true if a response may have been lost, so that the worker's claims must be read. */
const mayMissJobs = ({ claimed }: ClaimTurn, { holding }: ClaimJobsInput): boolean => {
  if (holding === undefined) return false;
  const held = new Set(holding);
  return claimed === null || [...claimed.keys()].some((id) => !held.has(id));
};

/** Creates the table of this replica's turns. */
export const createClaimTurns = (registry: Pick<ExternalRegistry, 'call'>, deps: CreditDeps) => {
  const { clock, engine } = deps;
  /** The latest turn of each worker, least recently used first. */
  const turns = new Map<string, StoredTurn>();

  const start = async ({ worker, input, signal }: TurnRequest, last: StoredTurn | undefined): Promise<StoredTurn> => {
    if (last !== undefined) {
      last.isReplaced = true;
      void last.credit.stop();
      await last.releasing;
    }
    const calledAt = await registry.call(worker, input, signal);
    const compares = [unchanged({ key: keys.jobs.worker(input.id), modRevision: calledAt })];
    const canClaim = (): boolean => deps.canClaim() && !isSuperseded(input.id, { calledAt });
    const credit = createCredit({ ...deps, canClaim }, { worker: input.id, replica: worker.name, compares });
    return {
      ...{ calledAt, credit, claimed: null, releasing: null, isReplaced: false },
      ...{ untilMs: 0, isInUse: true, checked: null },
    };
  };

  /** Returns true if the watch shows that the worker has started a newer turn or is no longer registered. */
  const isSuperseded = (id: string, { calledAt }: Pick<ClaimTurn, 'calledAt'>): boolean => {
    const { revision, external } = engine.queueCache.workerList();
    return revision > calledAt && external.get(id) !== calledAt;
  };

  return {
    isSuperseded,
    /**
     * Serves a claim request within a turn. `worker` must be the result of `findChecked`, or have been read from etcd
     * after the request arrived. Throws the errors of `registry.call` and of `serve`.
     */
    run: async <T>(request: TurnRequest, serve: (turn: ClaimTurn) => Promise<T>): Promise<T> => {
      const { worker, input } = request;
      for (const [id, { untilMs }] of turns) {
        if (untilMs > clock.monotonic()) break;
        turns.delete(id);
      }
      const last = turns.get(input.id);
      const canContinue =
        last?.calledAt === worker.modRevision &&
        !(last.isInUse || last.isReplaced || last.releasing !== null || last.credit.failure() !== null) &&
        hasRequested(worker, input) &&
        !mayMissJobs(last, input);
      const turn = canContinue ? last : await start(request, last);
      clearTimeout(turn.expiry);
      turn.isInUse = true;
      turn.untilMs = clock.monotonic() + TURN_MS;
      turns.delete(input.id);
      turns.set(input.id, turn);
      const result = await serve(turn);
      // After an error, a claim may still be in flight, so the turn stays in use and the next request starts a new one.
      turn.isInUse = false;
      return result;
    },
    /**
     * Returns a registration that was checked within `CHECK_VALID_SECONDS`, or null. `name` is the turn of the worker's
     * latest response, which proves that the worker has received no jobs from another replica since.
     */
    findChecked: (id: string, name: string | undefined): ExternalWorker | null => {
      const turn = turns.get(id);
      if (!turn?.checked || String(turn.calledAt) !== name || isSuperseded(id, turn)) return null;
      return clock.monotonic() - turn.checked.atMs < CHECK_VALID_SECONDS * 1_000 ? turn.checked.worker : null;
    },
    /** Records that the registration was read, and the lease renewed, after the monotonic time `atMs`. */
    recordCheck: (worker: ExternalWorker, atMs: number): void => {
      const turn = turns.get(worker.registration.id);
      if (turn?.calledAt === worker.modRevision) turn.checked = { worker, atMs };
    },
    /** Records that an attempt is no longer in the worker's claims. */
    recordEnd: (worker: ExternalWorker, jobId: string, fence: string): void => {
      const claimed = turns.get(worker.registration.id)?.claimed;
      if (claimed?.get(jobId) === fence) claimed.delete(jobId);
    },
  };
};
export type ClaimTurns = ReturnType<typeof createClaimTurns>;
