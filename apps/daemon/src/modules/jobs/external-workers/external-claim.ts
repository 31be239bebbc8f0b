/**
 * Serves the long-polling claim requests of external workers. A request grants credit to its turn, and returns the jobs
 * that were claimed with that credit. Jobs that no response can deliver are released.
 */
import type { ClaimJobsInput } from '@quorate/core/api/workers';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { raceAbort } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import type { Clock } from '@quorate/kit/clock';
import { type LoadedClaim, loadClaim } from '../lifecycle/claim';
import type { ClaimCache } from '../lifecycle/claim-cache';
import { readySinceMs } from '../lifecycle/job-metrics';
import type { JobsEngine } from '../queue/engine';
import { type ExternalRegistry, type ExternalWorker, unknownWorkerError } from '../store/external-registry';
import { type FoundClaim, getFencingToken, type JobsEtcd, readClaims, readJobValues } from '../store/worker-store';
import type { ClaimTurn, ClaimTurns } from './claim-turns';

/** The minimum wait, even for `wait: 0`, because the queued jobs may have to be read from etcd first. */
const SHORTEST_WAIT_MS = 250;
/** How often the lease is renewed per lease period while the worker's request is waiting. */
const RENEWALS = 3;
/** How long a request waits for etcd to confirm a claim. */
const CLAIM_TIMEOUT_MS = 10_000;
/** How long unused credit stands after a response. */
const CREDIT_MS = 1_000;

type ExternalClaimDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly engine: Pick<JobsEngine, 'queueCache' | 'vault' | 'metrics'>;
  readonly canClaim: () => boolean;
  readonly registry: Pick<ExternalRegistry, 'find' | 'renew'>;
  readonly turns: ClaimTurns;
  readonly claimCache: Pick<ClaimCache, 'set'>;
  /**
   * Ends an attempt that is not delivered to its worker. Never rejects, because an outcome that cannot be written now
   * is handled again later.
   */
  readonly end: (
    worker: ExternalWorker,
    job: { readonly id: string; readonly fence: string },
    end: AttemptEnd,
  ) => Promise<void>;
};
type NewClaimRequest = {
  readonly input: ClaimJobsInput;
  readonly worker: ExternalWorker;
  /** Aborts when the caller disconnects. */
  readonly signal: AbortSignal;
  /** Aborts when the replica shuts down, and the request then returns early. */
  readonly closing: AbortSignal;
  /** Makes the request return early when it returns true. It is checked whenever the queue cache changes. */
  readonly shouldReturn?: () => boolean;
  /** Lets the unused credit stand until the next request, for up to `CREDIT_MS`. It requires `holding`. */
  readonly keepsCredit?: boolean;
};
type ClaimRequest = NewClaimRequest & { readonly turn: ClaimTurn };
/** A claimed job with its decrypted payload. */
export type ClaimedAttempt = {
  readonly id: string;
  readonly attempt: number;
  readonly fence: string;
  readonly record: JobRecord;
  readonly payload: JobRecord['payload'];
  readonly claim: FoundClaim;
};

/** `turn` is the name of the turn that has served the request. */
export type ClaimResponse = { readonly jobs: readonly ClaimedAttempt[]; readonly turn: string };

/**
 * Creates the handler for claim requests. The handler throws AppError `WORKER_UNKNOWN` if the worker is not registered.
 */
export const createExternalClaim =
  (deps: ExternalClaimDeps) =>
  (request: NewClaimRequest): Promise<ClaimResponse> =>
    deps.turns.run(request, async (turn) => {
      const inTurn = { ...request, turn };
      const mustRead = turn.claimed === null && request.input.holding !== undefined && deps.canClaim();
      const undelivered = mustRead ? await findUndeliveredJobs(deps, inTurn) : [];
      return { jobs: undelivered.length > 0 ? undelivered : await serve(deps, inTurn), turn: String(turn.calledAt) };
    });

/** Returns true if no further request of the turn is expected. */
const isTurnOver = ({ turns }: ExternalClaimDeps, { input, turn, signal, closing }: ClaimRequest): boolean =>
  signal.aborted || closing.aborted || turn.isReplaced || turns.isSuperseded(input.id, turn);

const serve = async (deps: ExternalClaimDeps, request: ClaimRequest): Promise<readonly ClaimedAttempt[]> => {
  const { input, worker, turn, signal } = request;
  const { credit } = turn;
  try {
    await waitForJobs(deps, request);
    if (request.keepsCredit && !isTurnOver(deps, request))
      turn.expiry = setTimeout(() => void releaseUndelivered(deps, request), CREDIT_MS).unref();
    else await withClaimTimeout(credit.stop());
    const failure = credit.failure();
    if (failure !== null) throw failure.error;
    if (credit.hasResult()) signal.throwIfAborted();
    if (deps.turns.isSuperseded(input.id, turn) && !deps.engine.queueCache.workerList().external.has(input.id))
      throw unknownWorkerError(input.id);
  } catch (error) {
    clearTimeout(turn.expiry);
    void releaseUndelivered(deps, request);
    throw error;
  }
  const nowMs = deps.clock.now();
  return credit.take().flatMap((claimed) => {
    for (const sinceMs of claimed.jobs.map(({ record }) => record && readySinceMs(record)))
      if (sinceMs !== null) deps.engine.metrics.recordPickup(Math.max(0, nowMs - sinceMs));
    deps.claimCache.set(claimed);
    recordClaim(turn, claimed.claim);
    return toClaimedJobs(deps, worker, claimed);
  });
};

/** Grants the request's credit, and waits until a claim has a result or the request must return. */
const waitForJobs = async (deps: ExternalClaimDeps, request: ClaimRequest): Promise<void> => {
  const { clock } = deps;
  const { input, signal, closing, worker, turn } = request;
  const isFinished = (): boolean =>
    turn.credit.hasResult() || isTurnOver(deps, request) || request.shouldReturn?.() === true;
  if (isTurnOver(deps, request)) return;
  const alarm = createAlarm(signal, clock);
  turn.credit.grant(input, alarm.ring);
  if (isFinished()) return;
  const unsubscribe = deps.engine.queueCache.listen(() => isFinished() && alarm.ring());
  closing.addEventListener('abort', alarm.ring, { once: true });
  const endsAtMs = clock.monotonic() + Math.max(SHORTEST_WAIT_MS, input.wait * 1_000);
  const renewAfterMs = (worker.leaseSeconds * 1_000) / RENEWALS;
  try {
    for (let renewAtMs = clock.monotonic() + renewAfterMs; !isFinished() && clock.monotonic() < endsAtMs;) {
      if (clock.monotonic() >= renewAtMs) {
        await deps.registry.renew(worker, signal);
        renewAtMs = clock.monotonic() + renewAfterMs;
        // `canClaim` can change without a notification.
        turn.credit.grant(input, alarm.ring);
      }
      await alarm.sleep(Math.max(0, Math.min(endsAtMs, renewAtMs) - clock.monotonic()));
    }
  } finally {
    unsubscribe();
    closing.removeEventListener('abort', alarm.ring);
  }
};

const withClaimTimeout = async (claims: Promise<unknown>): Promise<void> => {
  const timeout = new AbortController();
  const message = 'timed out waiting for the cluster to confirm the job claim';
  const timer = setTimeout(() => timeout.abort(new AppError('TIMEOUT', { message })), CLAIM_TIMEOUT_MS);
  await raceAbort(claims, timeout.signal).finally(() => clearTimeout(timer));
};

/**
 * Ends a turn's credit, and releases the jobs that were claimed with it and not delivered. If the worker has begun a
 * newer turn, `holding` gives it those jobs, so they are not released. Never rejects.
 */
const releaseUndelivered = async (deps: ExternalClaimDeps, { input, worker, turn }: ClaimRequest): Promise<void> => {
  const isRecoverable = input.holding !== undefined;
  turn.releasing = Promise.resolve();
  await turn.credit.stop();
  const claims = turn.credit.take();
  if (claims.length === 0) {
    turn.releasing = null;
    return;
  }
  const current = isRecoverable ? await deps.registry.find(input.id, deps.signal).catch(() => null) : null;
  if (isRecoverable && (turn.isReplaced || current?.modRevision !== turn.calledAt)) return;
  turn.releasing = Promise.all(claims.map(({ claim }) => releaseJobs(deps, worker, claim)));
};

const releaseJobs = ({ end }: ExternalClaimDeps, worker: ExternalWorker, claim: FoundClaim): Promise<unknown> =>
  Promise.all(claim.jobs.map(({ id }) => end(worker, { id, fence: getFencingToken(claim) }, { kind: 'released' })));

const recordClaim = ({ claimed }: ClaimTurn, claim: FoundClaim): void => {
  const fence = getFencingToken(claim);
  for (const { id } of claim.jobs) claimed?.set(id, fence);
};

/**
 * Returns the jobs that were claimed for the worker but are missing from its `holding` list, which happens when a
 * response is lost.
 */
const findUndeliveredJobs = async (deps: ExternalClaimDeps, { input, worker, turn, signal }: ClaimRequest) => {
  const holding = new Set(input.holding);
  // No earlier request can still claim anything, so this read finds every job that those requests claimed.
  const { claims } = await readClaims(deps.etcd, { worker: worker.registration.id }, signal);
  turn.claimed = new Map();
  for (const claim of claims) recordClaim(turn, claim);
  const unknown = claims.map((claim) => ({ ...claim, jobs: claim.jobs.filter(({ id }) => !holding.has(id)) }));
  // A restore or an undo can bring back a claim whose jobs have since run with a higher token. Release those jobs, so
  // that they get a new claim.
  const { floor } = deps.engine.queueCache.fenceOffset();
  const isOutdated = (claim: FoundClaim): boolean => BigInt(getFencingToken(claim)) < floor;
  for (const claim of unknown.filter(isOutdated)) void releaseJobs(deps, worker, claim);
  const current = unknown.filter((claim) => !isOutdated(claim));
  const values = await readJobValues(deps.etcd, { jobs: current.flatMap(({ jobs }) => jobs) }, signal);
  return current.flatMap((claim) => toClaimedJobs(deps, worker, loadClaim(claim, values)));
};

/**
 * Lists the jobs of a claim and decrypts their payloads. If a job is unreadable, cannot be decrypted or has a
 * cancel request, its attempt is ended instead.
 */
const toClaimedJobs = (
  { engine, end }: ExternalClaimDeps,
  worker: ExternalWorker,
  { claim, jobs }: LoadedClaim,
): readonly ClaimedAttempt[] => {
  const fence = getFencingToken(claim);
  return jobs.flatMap(({ id, attempt, record }) => {
    try {
      if (record !== null && !engine.queueCache.cancelRequests().has(id))
        return [{ id, attempt, fence, record, claim, payload: engine.vault.decrypt(record.kind, record) }];
      void end(
        worker,
        { id, fence },
        { kind: 'cancelled', error: { code: 'CANCELLED', message: 'the job was canceled' } },
      );
    } catch (error) {
      const { code, message } = toAppError(error);
      void end(worker, { id, fence }, { kind: 'failed', error: { code, message }, isFinal: false });
    }
    return [];
  });
};
