/**
 * Serves the long-polling claim requests of external workers. The replica that receives a request claims jobs on the
 * worker's behalf, and an etcd watch wakes it when jobs become available. Jobs that were claimed for a disconnected
 * caller are released.
 */
import type { ClaimedJob, ClaimJobsInput } from '@quorate/core/api/workers';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { raceAbort } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import type { JobsEngine } from '../queue/engine';
import { toJob } from '../queue/job-view';
import type { Lane } from '../store/lane';
import { unchanged } from '../store/records';
import { type FoundClaim, getFencingToken, type JobsEtcd, readClaims, readJobValues } from '../store/worker-store';
import { createClaim, type LoadedClaim, loadClaim } from '../worker/claim';
import { readySinceMs } from '../worker/job-metrics';
import { createLaneMutex } from '../worker/lane-mutex';
import { type Picked, pickJobs } from '../worker/pick-jobs';
import { type ExternalRegistry, type ExternalWorker, unknownWorkerError } from './external-registry';

/** The minimum wait, even for `wait: 0`, because the queued jobs may have to be read from etcd first. */
const SHORTEST_WAIT_MS = 250;
/** How often the lease is renewed per lease period while the worker's request is waiting. */
const RENEWALS = 3;
/** The maximum number of jobs in one response. */
const MAX_JOBS_PER_RESPONSE = 100;
/** How long a request waits for etcd to confirm a claim. */
const CLAIM_TIMEOUT_MS = 10_000;

type ExternalClaimDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
  readonly engine: Pick<JobsEngine, 'queueCache' | 'vault' | 'metrics'>;
  readonly registry: Pick<ExternalRegistry, 'find' | 'renew' | 'call'>;
  /** The lane that all requests on this replica share, so that their claims never conflict with each other. */
  readonly lane: Lane;
  /** Returns false while the cluster is suspended, and until the fencing offset is known. */
  readonly canClaim: () => boolean;
  /**
   * Ends an attempt that is not delivered to its worker. Never throws, because an outcome that cannot be written now is
   * handled again later.
   */
  readonly end: (worker: ExternalWorker, job: { readonly id: string; readonly fence: string }, end: AttemptEnd) => void;
};
/**
 * A claim request. `signal` aborts when the caller disconnects. `closing` aborts when the replica shuts down, and the
 * request then returns early.
 */
type ClaimRequest = { readonly input: ClaimJobsInput; readonly signal: AbortSignal; readonly closing: AbortSignal };
/**
 * A request in progress. The worker's registration keeps the revision `calledAt` until the worker sends a newer
 * request.
 */
type ActiveRequest = ClaimRequest & { readonly worker: ExternalWorker; readonly calledAt: bigint };

/**
 * Creates the handler for claim requests. The handler throws AppError `WORKER_UNKNOWN` if the worker is not registered.
 */
export const createExternalClaim = (deps: ExternalClaimDeps) => {
  const { clock, registry } = deps;
  const { queueCache, metrics } = deps.engine;
  const claim = createClaim({ ...deps, queueCache });
  const withLane = createLaneMutex(deps.lane);

  const pick = (input: ClaimJobsInput): readonly Picked[] => pickForRequest(deps, input);

  /** Returns true if the worker has sent a newer request or is no longer registered. */
  const isSuperseded = ({ input, calledAt }: ActiveRequest): boolean =>
    queueCache.roster().revision > calledAt && queueCache.roster().external.get(input.id) !== calledAt;

  const claimOnce = async ({ input, signal, worker, calledAt }: ActiveRequest): Promise<readonly ClaimedJob[]> => {
    const claimant = {
      worker: input.id,
      replica: worker.name,
      compares: [unchanged({ key: keys.jobs.worker(input.id), modRevision: calledAt })],
    };
    const timeout = new AbortController();
    const claiming = withLane(async (lane) => {
      const picked = signal.aborted || timeout.signal.aborted ? [] : pick(input);
      return picked.length === 0 ? null : claim(lane, picked, claimant);
    });
    const timer = setTimeout(
      () =>
        timeout.abort(
          new AppError('TIMEOUT', { message: 'timed out waiting for the cluster to confirm the job claim' }),
        ),
      CLAIM_TIMEOUT_MS,
    );
    try {
      const claimed = await raceAbort(claiming, timeout.signal);
      signal.throwIfAborted();
      for (const sinceMs of claimed?.jobs.map(({ record }) => record && readySinceMs(record)) ?? [])
        if (sinceMs !== null) metrics.recordPickup(Math.max(0, clock.now() - sinceMs));
      return claimed === null ? [] : toClaimedJobs(deps, worker, claimed);
    } catch (error) {
      const releaseJobs = (lateClaim: LoadedClaim | null): void => {
        if (lateClaim === null) return;
        for (const { id } of lateClaim.jobs)
          deps.end(worker, { id, fence: getFencingToken(lateClaim.claim) }, { kind: 'handed-back' });
      };
      void claiming.then(releaseJobs, () => undefined);
      throw error;
    } finally {
      clearTimeout(timer);
    }
  };

  const waitAndClaim = async (call: ActiveRequest): Promise<readonly ClaimedJob[]> => {
    const { input, signal, closing, worker } = call;
    const alarm = createAlarm(signal, clock);
    const unsubscribe = queueCache.listen(() => (isSuperseded(call) || pick(input).length > 0) && alarm.ring());
    closing.addEventListener('abort', alarm.ring, { once: true });
    const endsAtMs = clock.monotonic() + Math.max(SHORTEST_WAIT_MS, input.wait * 1_000);
    const renewAfterMs = (worker.leaseSeconds * 1_000) / RENEWALS;
    try {
      for (
        let renewAtMs = clock.monotonic() + renewAfterMs;
        !signal.aborted && !closing.aborted && !isSuperseded(call);
      ) {
        const jobs = await claimOnce(call);
        if (jobs.length > 0 || clock.monotonic() >= endsAtMs) return jobs;
        if (clock.monotonic() >= renewAtMs)
          renewAtMs = await registry.renew(worker, signal).then(() => clock.monotonic() + renewAfterMs);
        await alarm.sleep(Math.max(0, Math.min(endsAtMs, renewAtMs) - clock.monotonic()));
      }
      if (isSuperseded(call) && !queueCache.roster().external.has(input.id)) throw unknownWorkerError(input.id);
      return [];
    } finally {
      unsubscribe();
      closing.removeEventListener('abort', alarm.ring);
    }
  };

  return async (requested: ClaimRequest): Promise<readonly ClaimedJob[]> => {
    const { input, signal } = requested;
    const worker = await registry.find(input.id, signal);
    await registry.renew(worker, signal);
    // After this write, no earlier request can claim anything, so the read below finds every job that those requests
    // claimed.
    const calledAt = await registry.call(worker, input.kinds, signal);
    const undelivered =
      input.holding === undefined || !deps.canClaim()
        ? []
        : await findUndeliveredJobs(deps, { worker, holding: new Set(input.holding) }, signal);
    return undelivered.length > 0 ? undelivered : waitAndClaim({ ...requested, worker, calledAt });
  };
};

/**
 * Picks the jobs to claim for a request. Picks none while no built-in worker is registered, because only built-in
 * workers recover the jobs of a lost external worker.
 */
const pickForRequest = (deps: ExternalClaimDeps, { kinds, queues, max }: ClaimJobsInput): readonly Picked[] => {
  const { clock } = deps;
  const { queueCache } = deps.engine;
  if (!deps.canClaim() || queueCache.roster().workers.length + queueCache.roster().legacy.length === 0) return [];
  const requested = [...queueCache.classes()].filter(
    ([, { name, kind }]) => kind !== undefined && kinds.includes(kind) && queues?.includes(name) !== false,
  );
  const classes = requested.map(([queueId, { name }]) => ({
    queueId,
    queue: name,
    capacity: queueCache.limits.claimableCount(queueId),
    isShared: false,
  }));
  const options = {
    classes,
    max: Math.min(max, MAX_JOBS_PER_RESPONSE),
    capacityOfKind: () => MAX_JOBS_PER_RESPONSE,
    assignment: { workerIndex: 0, workerCount: 1 },
    nowMs: clock.monotonic(),
  };
  return pickJobs([queueCache.open, queueCache.live], options).picked;
};

/**
 * Returns the jobs that were claimed for the worker but are missing from its `holding` list, which happens when a
 * response is lost.
 */
const findUndeliveredJobs = async (
  deps: ExternalClaimDeps,
  { worker, holding }: { worker: ExternalWorker; holding: ReadonlySet<string> },
  signal: AbortSignal,
) => {
  const { claims } = await readClaims(deps.etcd, { worker: worker.registration.id }, signal);
  const unknown = claims.map((claim) => ({ ...claim, jobs: claim.jobs.filter(({ id }) => !holding.has(id)) }));
  // A restore or an undo can bring back a claim whose jobs have since run with a higher token. Release those jobs, so
  // that they get a new claim.
  const { floor } = deps.engine.queueCache.fenceOffset();
  const isOutdated = (claim: FoundClaim): boolean => BigInt(getFencingToken(claim)) < floor;
  for (const claim of unknown.filter(isOutdated))
    for (const { id } of claim.jobs) deps.end(worker, { id, fence: getFencingToken(claim) }, { kind: 'handed-back' });
  const current = unknown.filter((claim) => !isOutdated(claim));
  const values = await readJobValues(deps.etcd, { jobs: current.flatMap(({ jobs }) => jobs) }, signal);
  return current.flatMap((claim) => toClaimedJobs(deps, worker, loadClaim(claim, values)));
};

/**
 * Converts a claim to the API response and decrypts the payloads. If a job is unreadable, cannot be decrypted or has a
 * cancel request, its attempt is ended instead.
 */
const toClaimedJobs = (
  { engine, end }: ExternalClaimDeps,
  worker: ExternalWorker,
  { claim, jobs }: LoadedClaim,
): readonly ClaimedJob[] => {
  const fence = getFencingToken(claim);
  return jobs.flatMap(({ id, attempt, record }) => {
    try {
      if (record !== null && !engine.queueCache.cancelRequests().has(id)) {
        const job = {
          ...toJob({ id, phase: 'running', record, over: null, claim }),
          payload: engine.vault.decrypt(record.kind, record),
        };
        return [{ job, attempt, fence, timeoutMs: record.timeoutMs ?? null }];
      }
      end(worker, { id, fence }, { kind: 'cancelled', error: { code: 'CANCELLED', message: 'the job was canceled' } });
    } catch (error) {
      const { code, message } = toAppError(error);
      end(worker, { id, fence }, { kind: 'failed', error: { code, message }, isFinal: false });
    }
    return [];
  });
};
