/**
 * Ends attempts of workers from outside that go on for too long, or that somebody wishes to cancel and whose worker does not heed. One worker of the
 * cluster does it. Times are measured here, from when the claim was first seen, on a clock that never jumps.
 */

import { isAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { formatElapsed } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { keys } from '../../../platform/store/keys';
import { createLane } from '../store/lane';
import { type FoundClaim, fenceOf, type JobsEtcd, readClaims } from '../store/worker-store';
import type { Life, WorkerDeps } from '../worker/worker-deps';
import { createExternalRegistry, type ExternalRegistry, type ExternalWorker, isExternalId } from './external-registry';
import { createExternalSettler, type ExternalSettler } from './external-settle';

/** The worker ends the attempt itself when its time is over; so much later it is done for it. */
const GRACE_MS = 5_000;

export type ExternalTendDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info'>;
  readonly registry: Pick<ExternalRegistry, 'find'>;
  readonly settler: ExternalSettler;
  readonly mayHaveMissed: Life['mayHaveMissed'];
  /** True for one worker of the cluster. */
  readonly isOurs: () => boolean;
  readonly external: () => readonly string[];
  readonly isCancelled: (id: string) => boolean;
  /** A job may be over: others may come after it. */
  readonly ended: (id: string) => void;
};

type Held = { readonly claim: FoundClaim; readonly id: string; readonly timeoutMs: number | null };

/** One turn; idempotent. */
export const createExternalTending = (deps: ExternalTendDeps): ((signal: AbortSignal) => Promise<void>) => {
  const since = new Map<string, number>();

  /** Milliseconds since this was first seen to be so. */
  const ageOf = (what: string, seen: Set<string>): number => {
    seen.add(what);
    const now = deps.clock.monotonic();
    const from = since.get(what) ?? now;
    since.set(what, from);
    return now - from;
  };

  const reasonOf = (
    { claim, id, timeoutMs }: Held,
    { leaseSeconds }: ExternalWorker,
    seen: Set<string>,
  ): AttemptEnd | null => {
    const key = `${claim.key} ${id}`;
    const ageMs = ageOf(key, seen);
    if (deps.isCancelled(id) && ageOf(`${key} cancel`, seen) > leaseSeconds * 1_000 + GRACE_MS)
      return {
        kind: 'cancelled',
        error: { code: 'CANCELLED', message: 'the job was canceled, and its worker did not stop it in time' },
      };
    if (timeoutMs === null || ageMs <= timeoutMs + GRACE_MS) return null;
    const message = `the attempt exceeded its timeout of ${formatElapsed(timeoutMs)}, and its worker did not stop it`;
    return { kind: 'failed', error: { code: 'TIMEOUT', message }, isFinal: false };
  };

  return async (signal) => {
    if (deps.mayHaveMissed(0n, COME_BACK_MS)) await keepLeases(deps, signal);
    const external = new Set(deps.isOurs() ? deps.external() : []);
    const seen = new Set<string>();
    const { claims } = external.size === 0 ? { claims: [] } : await readClaims(deps.etcd, {}, signal);
    for (const claim of claims.filter(({ worker }) => external.has(worker))) {
      const worker = await deps.registry.find(claim.worker, signal).catch(noneWhenUnknown);
      if (worker === null) continue;
      for (const { id, timeoutMs } of claim.jobs) {
        const end = reasonOf({ claim, id, timeoutMs: timeoutMs ?? null }, worker, seen);
        if (end === null) continue;
        await deps.settler.end({ worker, jobId: id, fence: fenceOf(claim), end }).catch(noneWhenUnknown);
        deps.ended(id);
        deps.logger.info(
          { worker: claim.worker, job: id, end: end.kind },
          'terminated a job attempt that an external worker did not stop',
        );
      }
    }
    for (const key of since.keys()) if (!seen.has(key)) since.delete(key);
  };
};

/** Ended meanwhile: nothing is left to do. */
const noneWhenUnknown = (error: unknown): null => {
  if (isAppError(error, 'WORKER_UNKNOWN') || isAppError(error, 'JOB_LEASE_LOST')) return null;
  throw error;
};

/** After the cluster was away its workers need this long to find a replica that answers: until then their leases are kept for them. */
const COME_BACK_MS = 30_000;

const keepLeases = async (
  { etcd, mayHaveMissed }: Pick<ExternalTendDeps, 'etcd' | 'mayHaveMissed'>,
  signal: AbortSignal,
): Promise<void> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.workers, keysOnly: true }, { signal });
  const outside = kvs.filter(
    ({ key, createRevision }) =>
      isExternalId(key.slice(keys.jobs.workers.length)) && mayHaveMissed(createRevision, COME_BACK_MS),
  );
  await Promise.all(outside.map(({ lease }) => etcd.leaseKeepAliveOnce(lease, { signal })));
};

const TURN_EVERY_MS = 1_000;

/** Starts the loop of a built-in worker; the first of them does it. */
export const startExternalTending = (deps: WorkerDeps, { options, worker, mayHaveMissed, signal }: Life): Loop => {
  const { etcd, clock, logger, buckets, random, notes, board } = deps;
  const lane = createLane(etcd, `${options.replica}-x9`);
  const run = createExternalTending({
    ...{ etcd, clock, logger, mayHaveMissed },
    registry: createExternalRegistry({ etcd, clock }),
    settler: createExternalSettler({ etcd, lanes: [lane], buckets, clock, random, signal, notes }),
    isOurs: () => board.crew().workers[0] === worker.id,
    external: () => [...board.crew().external.keys()],
    isCancelled: (id) => board.wishes().has(id),
    ended: (id) => deps.dependents.over([id]),
  });
  return runLoop({ name: 'external workers', everyMs: TURN_EVERY_MS, run, signal, logger, clock });
};
