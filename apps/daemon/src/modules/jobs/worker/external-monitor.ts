/**
 * Ends the attempts of external workers that exceed their timeout or ignore a cancel request. Only the primary
 * (longest-registered) built-in worker does this. It measures durations on its own monotonic clock, from the time at
 * which it first saw each claim.
 */

import { isAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { formatElapsed } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { keys } from '../../../platform/store/keys';
import { createExternalOutcomeWriter, type ExternalOutcomeWriter } from '../lifecycle/external-outcome-writer';
import {
  createExternalRegistry,
  EXTERNAL_ID_PREFIX,
  type ExternalRegistry,
  type ExternalWorker,
  isExternalId,
} from '../store/external-registry';
import { type FoundClaim, getFencingToken, type JobsEtcd, readClaims } from '../store/worker-store';
import { createWriteChannel } from '../store/write-channel';
import type { WorkerDeps, WorkerSession } from './worker-deps';

/** How long an external worker has to end an overdue attempt itself before the cluster ends it. */
const GRACE_MS = 5_000;

export type ExternalMonitorDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info'>;
  readonly registry: Pick<ExternalRegistry, 'find'>;
  readonly outcomeWriter: ExternalOutcomeWriter;
  readonly mayHaveMissed: WorkerSession['mayHaveMissed'];
  /** Returns true on the primary worker only. */
  readonly isPrimary: () => boolean;
  readonly external: () => readonly string[];
  readonly isCancelled: (id: string) => boolean;
  /** Reports that a job may have finished, so that its dependent jobs are checked. */
  readonly onJobFinished: (id: string) => void;
};

type RunningAttempt = { readonly claim: FoundClaim; readonly id: string; readonly timeoutMs: number | null };

/**
 * Returns a function that reads the claims of external workers. After it has found none, it sends no request until a
 * watch reports a change. The watch ends at its first event, because a busy queue changes claims all the time.
 */
const createClaimsReader = (etcd: JobsEtcd) => {
  let isEmpty = false;
  const watchForChange = async (revision: bigint, signal: AbortSignal): Promise<void> => {
    const prefix = `${keys.jobs.claims}${EXTERNAL_ID_PREFIX}`;
    for await (const { events } of etcd.watch({ prefix, fromRevision: revision + 1n, signal }))
      if (events.length > 0) return;
  };
  const markChanged = (): void => {
    isEmpty = false;
  };
  return async (signal: AbortSignal): Promise<readonly FoundClaim[]> => {
    if (isEmpty) return [];
    const { claims, revision } = await readClaims(etcd, {}, signal);
    const external = claims.filter(({ worker }) => isExternalId(worker));
    isEmpty = external.length === 0;
    if (isEmpty) void watchForChange(revision, signal).then(markChanged, markChanged);
    return external;
  };
};

/** Returns a function that runs one idempotent check of all external workers' claims. */
export const createExternalMonitor = (deps: ExternalMonitorDeps): ((signal: AbortSignal) => Promise<void>) => {
  const firstSeenAt = new Map<string, number>();
  const readExternalClaims = createClaimsReader(deps.etcd);

  /** Returns the milliseconds since this condition was first observed. */
  const trackAgeMs = (condition: string, activeConditions: Set<string>): number => {
    activeConditions.add(condition);
    const now = deps.clock.monotonic();
    const from = firstSeenAt.get(condition) ?? now;
    firstSeenAt.set(condition, from);
    return now - from;
  };

  const getForcedOutcome = (
    { claim, id, timeoutMs }: RunningAttempt,
    { leaseSeconds }: ExternalWorker,
    activeConditions: Set<string>,
  ): AttemptEnd | null => {
    const key = `${claim.key} ${id}`;
    const ageMs = trackAgeMs(key, activeConditions);
    if (deps.isCancelled(id) && trackAgeMs(`${key} cancel`, activeConditions) > leaseSeconds * 1_000 + GRACE_MS)
      return {
        kind: 'cancelled',
        error: { code: 'CANCELLED', message: 'the job was canceled, and its worker did not stop it in time' },
      };
    if (timeoutMs === null || ageMs <= timeoutMs + GRACE_MS) return null;
    const message = `the attempt exceeded its timeout of ${formatElapsed(timeoutMs)}, and its worker did not stop it`;
    return { kind: 'failed', error: { code: 'TIMEOUT', message }, isFinal: false };
  };

  return async (signal) => {
    if (deps.mayHaveMissed(0n, RECONNECT_GRACE_MS)) await renewExternalLeases(deps, signal);
    const activeConditions = new Set<string>();
    const claims = deps.isPrimary() && deps.external().length > 0 ? await readExternalClaims(signal) : [];
    const workers = await findWorkers(deps, claims, signal);
    for (const claim of claims) {
      const worker = workers.get(claim.worker);
      if (!worker) continue;
      for (const { id, timeoutMs } of claim.jobs) {
        const end = getForcedOutcome({ claim, id, timeoutMs: timeoutMs ?? null }, worker, activeConditions);
        if (end === null) continue;
        await deps.outcomeWriter.end({ worker, jobId: id, fence: getFencingToken(claim), end }).catch(ignoreIfGone);
        deps.onJobFinished(id);
        deps.logger.info(
          { worker: claim.worker, job: id, end: end.kind },
          'terminated a job attempt that an external worker did not stop',
        );
      }
    }
    for (const key of firstSeenAt.keys()) if (!activeConditions.has(key)) firstSeenAt.delete(key);
  };
};

/** Reads the registrations of the claims' workers, by ID. */
const findWorkers = async ({ registry }: ExternalMonitorDeps, claims: readonly FoundClaim[], signal: AbortSignal) => {
  const workers = new Map<string, ExternalWorker | null>();
  for (const id of new Set(claims.map(({ worker }) => worker)))
    workers.set(id, await registry.find(id, signal).catch(ignoreIfGone));
  return workers;
};

/** Ignores the errors that mean the worker or the attempt is already gone. */
const ignoreIfGone = (error: unknown): null => {
  if (isAppError(error, 'WORKER_UNKNOWN') || isAppError(error, 'JOB_LEASE_LOST')) return null;
  throw error;
};

/**
 * The time that external workers get to reconnect after a cluster outage. Until then, the built-in workers renew their
 * leases.
 */
const RECONNECT_GRACE_MS = 30_000;

const renewExternalLeases = async (
  { etcd, mayHaveMissed }: Pick<ExternalMonitorDeps, 'etcd' | 'mayHaveMissed'>,
  signal: AbortSignal,
): Promise<void> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.workers, keysOnly: true }, { signal });
  const registrations = kvs.filter(
    ({ key, createRevision }) =>
      isExternalId(key.slice(keys.jobs.workers.length)) && mayHaveMissed(createRevision, RECONNECT_GRACE_MS),
  );
  await Promise.all(registrations.map(({ lease }) => etcd.leaseKeepAliveOnce(lease, { signal })));
};

const CHECK_INTERVAL_MS = 1_000;

/**
 * Starts the check loop of one built-in worker. The loop ends attempts only while that worker is the primary worker.
 */
export const startExternalMonitor = (
  deps: WorkerDeps,
  { options, worker, mayHaveMissed, signal }: WorkerSession,
): Loop => {
  const { etcd, clock, logger, random, metrics, queueCache } = deps;
  const channel = createWriteChannel(etcd, `${options.replica}-x9`);
  const run = createExternalMonitor({
    ...{ etcd, clock, logger, mayHaveMissed },
    registry: createExternalRegistry({ etcd, clock }),
    outcomeWriter: createExternalOutcomeWriter({ etcd, channels: [channel], clock, random, signal, metrics }),
    isPrimary: () => queueCache.workerList().workers[0] === worker.id,
    external: () => [...queueCache.workerList().external.keys()],
    isCancelled: (id) => queueCache.cancelRequests().has(id),
    onJobFinished: (id) => deps.dependents.notifyFinished([id]),
  });
  // The leases of external workers must also be renewed after an outage, which no write announces.
  const pause = { until: deps.changes, unless: () => queueCache.workerList().external.size > 0 };
  return runLoop({ name: 'external workers', everyMs: CHECK_INTERVAL_MS, pause, run, signal, logger, clock });
};
