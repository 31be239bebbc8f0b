/**
 * A call of a worker from outside for jobs: the replica that serves it claims for it, as soon as there is something. Wakes by watch, never by looking again
 * and again. What was claimed for a caller that is gone is handed back.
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
import { type FoundClaim, fenceOf, type JobsEtcd, readClaims, readHomes } from '../store/worker-store';
import { type Claimed, claimedOf, createClaim } from '../worker/claim';
import { readySinceMs } from '../worker/job-notes';
import { type Picked, pickJobs } from '../worker/pick-jobs';
import { createTurns } from '../worker/turns';
import { type ExternalRegistry, type ExternalWorker, unknownWorker } from './external-registry';

/** What waits may have to be read first, even when nobody wishes to wait. */
const SHORTEST_WAIT_MS = 250;
/** The lease is renewed this often in its life while its worker waits here. */
const RENEWALS = 3;
/** Jobs in one answer, at most. */
const ANSWER_MAX = 100;
/** A caller waits so long for a claim that nobody confirms. */
const CLAIM_MS = 10_000;

type ExternalClaimDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
  readonly engine: Pick<JobsEngine, 'board' | 'vault' | 'notes'>;
  readonly registry: Pick<ExternalRegistry, 'find' | 'renew' | 'call'>;
  /** One for all calls here: so they do not meet each other, however many race for few pages. */
  readonly lane: Lane;
  /** False while this cluster is held as a copy, and until the fencing offset is known. */
  readonly mayGoOut: () => boolean;
  /** Ends an attempt that its worker is not told of. Never fails: what cannot be written now is met again. */
  readonly end: (worker: ExternalWorker, job: { readonly id: string; readonly fence: string }, end: AttemptEnd) => void;
};
/** `signal`: the caller is gone. `closing`: the replica stops: it answers with what there is. */
type ClaimCall = { readonly input: ClaimJobsInput; readonly signal: AbortSignal; readonly closing: AbortSignal };
/** `calledAt`: the revision that the registration has for as long as this is the worker's newest call. */
type Call = ClaimCall & { readonly worker: ExternalWorker; readonly calledAt: bigint };

/** Throws WORKER_UNKNOWN. */
export const createExternalClaim = (deps: ExternalClaimDeps) => {
  const { clock, registry } = deps;
  const { board, notes } = deps.engine;
  const claim = createClaim({ ...deps, board });
  const inTurn = createTurns(deps.lane);

  /** Nothing while no built-in worker lives: nobody would give back what this one loses. */
  const pick = ({ kinds, queues, max }: ClaimJobsInput): readonly Picked[] => {
    if (!deps.mayGoOut() || board.crew().workers.length + board.crew().older.length === 0) return [];
    const asked = [...board.classes()].filter(
      ([, { name, kind }]) => kind !== undefined && kinds.includes(kind) && queues?.includes(name) !== false,
    );
    const classes = asked.map(([queueId, { name }]) => ({
      queueId,
      queue: name,
      room: board.limits.open(queueId),
      isShared: false,
    }));
    const wish = {
      classes,
      max: Math.min(max, ANSWER_MAX),
      roomOfKind: () => ANSWER_MAX,
      turn: { at: 0, of: 1 },
      nowMs: clock.monotonic(),
    };
    return pickJobs([board.open, board.live], wish).picked;
  };

  /** Its worker has called again since, or is gone. */
  const isOver = ({ input, calledAt }: Call): boolean =>
    board.crew().revision > calledAt && board.crew().external.get(input.id) !== calledAt;

  const claimOnce = async ({ input, signal, worker, calledAt }: Call): Promise<readonly ClaimedJob[]> => {
    const claimant = {
      worker: input.id,
      replica: worker.name,
      compares: [unchanged({ key: keys.jobs.worker(input.id), modRevision: calledAt })],
    };
    const patience = new AbortController();
    const claiming = inTurn(async (lane) => {
      const picked = signal.aborted || patience.signal.aborted ? [] : pick(input);
      return picked.length === 0 ? null : claim(lane, picked, claimant);
    });
    const timer = setTimeout(
      () =>
        patience.abort(
          new AppError('TIMEOUT', { message: 'timed out waiting for the cluster to confirm the job claim' }),
        ),
      CLAIM_MS,
    );
    try {
      const claimed = await raceAbort(claiming, patience.signal);
      signal.throwIfAborted();
      for (const sinceMs of claimed?.jobs.map(({ record }) => record && readySinceMs(record)) ?? [])
        if (sinceMs !== null) notes.pickedUp(Math.max(0, clock.now() - sinceMs));
      return claimed === null ? [] : handOut(deps, worker, claimed);
    } catch (error) {
      const handBack = (late: Claimed | null): void => {
        if (late === null) return;
        for (const { id } of late.jobs) deps.end(worker, { id, fence: fenceOf(late.claim) }, { kind: 'handed-back' });
      };
      void claiming.then(handBack, () => undefined);
      throw error;
    } finally {
      clearTimeout(timer);
    }
  };

  const waitAndClaim = async (call: Call): Promise<readonly ClaimedJob[]> => {
    const { input, signal, closing, worker } = call;
    const alarm = createAlarm(signal, clock);
    const unlisten = board.listen(() => (isOver(call) || pick(input).length > 0) && alarm.ring());
    closing.addEventListener('abort', alarm.ring, { once: true });
    const endsAtMs = clock.monotonic() + Math.max(SHORTEST_WAIT_MS, input.wait * 1_000);
    const renewAfterMs = (worker.leaseSeconds * 1_000) / RENEWALS;
    try {
      for (let renewAtMs = clock.monotonic() + renewAfterMs; !signal.aborted && !closing.aborted && !isOver(call); ) {
        const jobs = await claimOnce(call);
        if (jobs.length > 0 || clock.monotonic() >= endsAtMs) return jobs;
        if (clock.monotonic() >= renewAtMs)
          renewAtMs = await registry.renew(worker, signal).then(() => clock.monotonic() + renewAfterMs);
        await alarm.sleep(Math.max(0, Math.min(endsAtMs, renewAtMs) - clock.monotonic()));
      }
      if (isOver(call) && !board.crew().external.has(input.id)) throw unknownWorker(input.id);
      return [];
    } finally {
      unlisten();
      closing.removeEventListener('abort', alarm.ring);
    }
  };

  return async (asked: ClaimCall): Promise<readonly ClaimedJob[]> => {
    const { input, signal } = asked;
    const worker = await registry.find(input.id, signal);
    await registry.renew(worker, signal);
    // From here on no earlier call claims anything: what those have brought is found below.
    const calledAt = await registry.call(worker, input.kinds, signal);
    const again =
      input.holding === undefined || !deps.mayGoOut()
        ? []
        : await unheard(deps, { worker, holding: new Set(input.holding) }, signal);
    return again.length > 0 ? again : waitAndClaim({ ...asked, worker, calledAt });
  };
};

/** What this worker was given and does not know of. */
const unheard = async (
  deps: ExternalClaimDeps,
  { worker, holding }: { worker: ExternalWorker; holding: ReadonlySet<string> },
  signal: AbortSignal,
) => {
  const { claims } = await readClaims(deps.etcd, { worker: worker.registration.id }, signal);
  const unknown = claims.map((claim) => ({ ...claim, jobs: claim.jobs.filter(({ id }) => !holding.has(id)) }));
  // A restore or an undo can bring back a claim whose jobs were run under a higher token since. Those are claimed again.
  const { floor } = deps.engine.board.fenceOffset();
  const isOutdated = (claim: FoundClaim): boolean => BigInt(fenceOf(claim)) < floor;
  for (const claim of unknown.filter(isOutdated))
    for (const { id } of claim.jobs) deps.end(worker, { id, fence: fenceOf(claim) }, { kind: 'handed-back' });
  const current = unknown.filter((claim) => !isOutdated(claim));
  const values = await readHomes(deps.etcd, { jobs: current.flatMap(({ jobs }) => jobs) }, signal);
  return current.flatMap((claim) => handOut(deps, worker, claimedOf(claim, values)));
};

/** With their secrets, for this worker alone. The attempt of a job ends that cannot be read or opened, or that somebody wishes to cancel. */
const handOut = (
  { engine, end }: ExternalClaimDeps,
  worker: ExternalWorker,
  { claim, jobs }: Claimed,
): readonly ClaimedJob[] => {
  const fence = fenceOf(claim);
  return jobs.flatMap(({ id, attempt, record }) => {
    try {
      if (record !== null && !engine.board.wishes().has(id)) {
        const job = {
          ...toJob({ id, phase: 'running', record, over: null, claim }),
          payload: engine.vault.open(record.kind, record),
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
