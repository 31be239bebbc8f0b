/**
 * Serves the long-polling claim requests of external workers. The replica that receives a request claims jobs on the
 * worker's behalf, and an etcd watch wakes it when jobs become available. Jobs that were claimed for a disconnected
 * caller are released.
 */
import type { ClaimJobsInput } from '@quorate/core/api/workers';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { raceAbort } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import { keys } from '../../../platform/store/keys';
import type { Claimant } from '../lifecycle/claim';
import { createClaim, type LoadedClaim, loadClaim } from '../lifecycle/claim';
import type { ClaimCache } from '../lifecycle/claim-cache';
import { readySinceMs } from '../lifecycle/job-metrics';
import type { JobsEngine } from '../queue/engine';
import { createChannelMutex } from '../store/channel-mutex';
import { type ExternalRegistry, type ExternalWorker, unknownWorkerError } from '../store/external-registry';
import { unchanged } from '../store/records';
import { type FoundClaim, getFencingToken, type JobsEtcd, readClaims, readJobValues } from '../store/worker-store';
import type { WriteChannel } from '../store/write-channel';
import type { ClaimTurn, ClaimTurns } from './claim-turns';
import { acceptNewJobs, type ExternalPickDeps, pickForRequest } from './external-pick';

/** The minimum wait, even for `wait: 0`, because the queued jobs may have to be read from etcd first. */
const SHORTEST_WAIT_MS = 250;
/** How often the lease is renewed per lease period while the worker's request is waiting. */
const RENEWALS = 3;
/** How long a request waits for etcd to confirm a claim. */
const CLAIM_TIMEOUT_MS = 10_000;

type ExternalClaimDeps = ExternalPickDeps & {
  readonly etcd: JobsEtcd;
  readonly signal: AbortSignal;
  readonly engine: Pick<JobsEngine, 'vault' | 'metrics'>;
  readonly registry: Pick<ExternalRegistry, 'renew'>;
  readonly turns: ClaimTurns;
  readonly claimCache: Pick<ClaimCache, 'set'>;
  /** The channel that all requests on this replica share, so that their claims never conflict with each other. */
  readonly channel: WriteChannel;
  /**
   * Ends an attempt that is not delivered to its worker. Never throws, because an outcome that cannot be written now is
   * handled again later.
   */
  readonly end: (worker: ExternalWorker, job: { readonly id: string; readonly fence: string }, end: AttemptEnd) => void;
};
/** A claim request of a worker whose registration was just read. */
type NewClaimRequest = {
  readonly input: ClaimJobsInput;
  readonly worker: ExternalWorker;
  /** Aborts when the caller disconnects. */
  readonly signal: AbortSignal;
  /** Aborts when the replica shuts down, and the request then returns early. */
  readonly closing: AbortSignal;
  /** Makes the request return early when it returns true. It is checked whenever the queue cache changes. */
  readonly shouldReturn?: () => boolean;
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

/**
 * Creates the handler for claim requests. The handler throws AppError `WORKER_UNKNOWN` if the worker is not registered.
 */
export const createExternalClaim = (deps: ExternalClaimDeps) => {
  const { clock, registry } = deps;
  const { queueCache } = deps.engine;
  const claim = createClaim({ ...deps, queueCache });
  const withChannel = createChannelMutex(deps.channel);

  /** Returns true if the worker has sent a newer request or is no longer registered. */
  const isSuperseded = ({ input, turn: { calledAt } }: ClaimRequest): boolean =>
    queueCache.workerList().revision > calledAt && queueCache.workerList().external.get(input.id) !== calledAt;
  const isFinished = (request: ClaimRequest): boolean =>
    request.signal.aborted || request.closing.aborted || isSuperseded(request) || request.shouldReturn?.() === true;

  const claimQueued = (request: ClaimRequest): Promise<readonly ClaimedAttempt[]> =>
    deliver(deps, request, (timeout) =>
      withChannel(async (channel) => {
        const picked = request.signal.aborted || timeout.aborted ? [] : pickForRequest(deps, request.input).picked;
        return picked.length === 0 ? null : claim(channel, picked, toClaimant(request));
      }),
    );

  const waitAndClaim = async (request: ClaimRequest): Promise<readonly ClaimedAttempt[]> => {
    const { input, signal, closing, worker } = request;
    const alarm = createAlarm(signal, clock);
    const unsubscribe = queueCache.listen(
      () => (isFinished(request) || pickForRequest(deps, input).picked.length > 0) && alarm.ring(),
    );
    closing.addEventListener('abort', alarm.ring, { once: true });
    const endsAtMs = clock.monotonic() + Math.max(SHORTEST_WAIT_MS, input.wait * 1_000);
    const renewAfterMs = (worker.leaseSeconds * 1_000) / RENEWALS;
    try {
      for (let renewAtMs = clock.monotonic() + renewAfterMs; !isFinished(request); ) {
        const queued = await claimQueued(request);
        if (queued.length > 0 || clock.monotonic() >= endsAtMs) return queued;
        if (clock.monotonic() >= renewAtMs)
          renewAtMs = await registry.renew(worker, signal).then(() => clock.monotonic() + renewAfterMs);
        // The result of an immediate claim can stay unknown, and only `holding` recovers its jobs in that case.
        const endOffer =
          input.holding === undefined
            ? null
            : acceptNewJobs(deps, { input, claimant: toClaimant(request) }, alarm.ring);
        await alarm.sleep(Math.max(0, Math.min(endsAtMs, renewAtMs) - clock.monotonic()));
        const pending = endOffer?.();
        const added = pending ? await deliver(deps, request, () => pending) : [];
        if (added.length > 0) return added;
      }
      if (isSuperseded(request) && !queueCache.workerList().external.has(input.id)) throw unknownWorkerError(input.id);
      return [];
    } finally {
      unsubscribe();
      closing.removeEventListener('abort', alarm.ring);
    }
  };

  return (request: NewClaimRequest): Promise<readonly ClaimedAttempt[]> => {
    const { input, worker, signal } = request;
    return deps.turns.run({ worker, requests: input, signal }, async (turn) => {
      const undelivered =
        input.holding === undefined || !deps.canClaim()
          ? []
          : await findUndeliveredJobs(deps, { worker, turn, holding: new Set(input.holding) }, signal);
      return undelivered.length > 0 ? undelivered : waitAndClaim({ ...request, turn });
    });
  };
};

const toClaimant = ({ input, worker, turn: { calledAt } }: ClaimRequest): Claimant => ({
  worker: input.id,
  replica: worker.name,
  compares: [unchanged({ key: keys.jobs.worker(input.id), modRevision: calledAt })],
});

/** Waits for a claim and returns its jobs. If the caller disconnects or the wait times out, the jobs are released. */
const deliver = async (
  deps: ExternalClaimDeps,
  { worker, turn, signal }: ClaimRequest,
  startClaim: (timeout: AbortSignal) => Promise<LoadedClaim | null>,
): Promise<readonly ClaimedAttempt[]> => {
  const timeout = new AbortController();
  const claiming = startClaim(timeout.signal);
  const message = 'timed out waiting for the cluster to confirm the job claim';
  const timer = setTimeout(() => timeout.abort(new AppError('TIMEOUT', { message })), CLAIM_TIMEOUT_MS);
  try {
    const claimed = await raceAbort(claiming, timeout.signal);
    signal.throwIfAborted();
    const nowMs = deps.clock.now();
    for (const sinceMs of claimed?.jobs.map(({ record }) => record && readySinceMs(record)) ?? [])
      if (sinceMs !== null) deps.engine.metrics.recordPickup(Math.max(0, nowMs - sinceMs));
    if (claimed === null) return [];
    deps.claimCache.set(claimed);
    recordClaim(turn, claimed.claim);
    return toClaimedJobs(deps, worker, claimed);
  } catch (error) {
    const releaseJobs = (lateClaim: LoadedClaim | null): void => {
      if (lateClaim === null) return;
      for (const { id } of lateClaim.jobs)
        deps.end(worker, { id, fence: getFencingToken(lateClaim.claim) }, { kind: 'released' });
    };
    void claiming.then(releaseJobs, () => undefined);
    throw error;
  } finally {
    clearTimeout(timer);
  }
};

const recordClaim = ({ claimed }: ClaimTurn, claim: FoundClaim): void => {
  const fence = getFencingToken(claim);
  for (const { id } of claim.jobs) claimed?.set(id, fence);
};

/**
 * Returns the jobs that were claimed for the worker but are missing from its `holding` list, which happens when a
 * response is lost.
 */
const findUndeliveredJobs = async (
  deps: ExternalClaimDeps,
  { worker, turn, holding }: { worker: ExternalWorker; turn: ClaimTurn; holding: ReadonlySet<string> },
  signal: AbortSignal,
) => {
  if (turn.claimed !== null && [...turn.claimed.keys()].every((id) => holding.has(id))) return [];
  // No earlier request can still claim anything, so this read finds every job that those requests claimed.
  const { claims } = await readClaims(deps.etcd, { worker: worker.registration.id }, signal);
  turn.claimed = new Map();
  for (const claim of claims) recordClaim(turn, claim);
  const unknown = claims.map((claim) => ({ ...claim, jobs: claim.jobs.filter(({ id }) => !holding.has(id)) }));
  // A restore or an undo can bring back a claim whose jobs have since run with a higher token. Release those jobs, so
  // that they get a new claim.
  const { floor } = deps.engine.queueCache.fenceOffset();
  const isOutdated = (claim: FoundClaim): boolean => BigInt(getFencingToken(claim)) < floor;
  for (const claim of unknown.filter(isOutdated))
    for (const { id } of claim.jobs) deps.end(worker, { id, fence: getFencingToken(claim) }, { kind: 'released' });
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
      end(worker, { id, fence }, { kind: 'cancelled', error: { code: 'CANCELLED', message: 'the job was canceled' } });
    } catch (error) {
      const { code, message } = toAppError(error);
      end(worker, { id, fence }, { kind: 'failed', error: { code, message }, isFinal: false });
    }
    return [];
  });
};
