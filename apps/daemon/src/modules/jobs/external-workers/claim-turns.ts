/**
 * Lets consecutive claim requests of a worker share one rewrite of its registration.
 *
 * A replica starts a turn by rewriting the registration, and all claims of the turn compare that revision. While the
 * registration keeps the revision, only this replica can have claimed jobs for the worker. If the previous request has
 * also finished without an error, it has no claim in flight. The next request then has nothing to invalidate, and the
 * replica knows every job that the worker may hold.
 */
import type { Clock } from '@quorate/kit/clock';
import { type ExternalRegistry, type ExternalWorker, hasRequested } from '../store/external-registry';
import type { JobRequests } from '../store/worker-store';

export type ClaimTurn = {
  /** The result of `registry.call`. The registration keeps this revision until another turn starts. */
  readonly calledAt: bigint;
  /**
   * The fencing tokens of at least all jobs that are claimed for the worker, by job ID. Null until the worker's claims
   * have been read in this turn.
   */
  claimed: Map<string, string> | null;
};
type StoredTurn = ClaimTurn & { readonly untilMs: number; isInUse: boolean };

/** A turn serves no further requests after this time, so that a replica forgets the workers that have left. */
const TURN_MS = 10_000;

/** Creates the table of this replica's turns. */
export const createClaimTurns = (registry: Pick<ExternalRegistry, 'call'>, clock: Pick<Clock, 'monotonic'>) => {
  /** The latest turn of each worker, oldest first. */
  const turns = new Map<string, StoredTurn>();

  const start = async (worker: ExternalWorker, requests: JobRequests, signal: AbortSignal): Promise<StoredTurn> => {
    const { id } = worker.registration;
    turns.delete(id);
    const calledAt = await registry.call(worker, requests, signal);
    const turn = { calledAt, claimed: null, untilMs: clock.monotonic() + TURN_MS, isInUse: true };
    turns.delete(id);
    turns.set(id, turn);
    return turn;
  };

  return {
    /**
     * Serves a claim request within a turn. `worker` must have been read from etcd after the request arrived. Throws
     * the errors of `registry.call` and of `serve`.
     */
    run: async <T>(
      { worker, requests, signal }: { worker: ExternalWorker; requests: JobRequests; signal: AbortSignal },
      serve: (turn: ClaimTurn) => Promise<T>,
    ): Promise<T> => {
      for (const [id, { untilMs }] of turns) {
        if (untilMs > clock.monotonic()) break;
        turns.delete(id);
      }
      const last = turns.get(worker.registration.id);
      const canContinue =
        last !== undefined && !last.isInUse && last.calledAt === worker.modRevision && hasRequested(worker, requests);
      const turn = canContinue ? last : await start(worker, requests, signal);
      turn.isInUse = true;
      const result = await serve(turn);
      // After an error, a claim may still be in flight, so the turn stays in use and the next request starts a new one.
      turn.isInUse = false;
      return result;
    },
    /** Records that an attempt is no longer in the worker's claims. */
    recordEnd: (worker: ExternalWorker, jobId: string, fence: string): void => {
      const claimed = turns.get(worker.registration.id)?.claimed;
      if (claimed?.get(jobId) === fence) claimed.delete(jobId);
    },
  };
};
export type ClaimTurns = ReturnType<typeof createClaimTurns>;
