/**
 * Recovers from a full etcd database. A full database rejects all writes, so no operation can be recorded. Instead, the
 * leader compacts, defragments and clears the alarm directly, and reports its state from memory. Any replica whose write
 * is rejected does the same immediately, and then retries the write.
 */

import { TASK_DEFAULTS, type Task } from '@quorate/core/api/tasks';
import type { ReclaimStatus } from '@quorate/core/cluster/defragmentation';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock as clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { compactHistory, type DefragmentationDeps } from './defragmentation';
import { planDefragmentation } from './plan-defragmentation';

const CHECK_INTERVAL_MS = 2_000;
/** If all space is in use, another attempt helps only after a user has deleted data. */
const BACKOFF = { baseMs: 30_000, maxMs: 30 * 60_000 };
/** The time that a write request waits for space. Clients time out after a minute. */
const WAIT_TIMEOUT_MS = 25_000;
const ALARM_POLL_INTERVAL_MS = 50;
/** A short timeout, because an etcd that restarts never responds to earlier requests. */
const ALARM_TIMEOUT_MS = 500;
/** The delay after an attempt that had no effect, because another replica was defragmenting at the same time. */
const RETRY_DELAY_MS = 5_000;

type OnEnd = (error: AppError | null) => Promise<unknown>;
type RecoveryContext = Pick<ServiceContext, 'etcd' | 'events' | 'observer' | 'self' | 'signal'> & {
  readonly logger: Logger;
};

/** Frees all space that no record uses. The quorum does not matter, because the database rejects writes anyway. */
const reclaim = async (deps: DefragmentationDeps, signal: AbortSignal): Promise<void> => {
  const { etcd } = deps;
  await compactHistory(deps, 0n, signal);
  for (const member of planDefragmentation(deps.members()).defragment)
    await deps.defragment(member, randomHex(8), signal);
  for (const alarm of await etcd.alarms({ signal })) if (alarm.kind === 'NOSPACE') await etcd.disarm(alarm, { signal });
};

const describeReclaim = ({ startedAt, endedAt, error }: ReclaimStatus): Task => {
  const whenEnded = error === null ? 'succeeded' : 'failed';
  return {
    ...TASK_DEFAULTS,
    id: `reclaim-${Date.parse(startedAt)}`,
    type: 'operation',
    kind: 'database.reclaim',
    title: 'Defragmentation of the full database',
    state: endedAt === null ? 'running' : whenEnded,
    failure: error && { ...error, log: '' },
    startedAt,
    endedAt,
  };
};

/** Runs at most one attempt at a time, on all replicas as far as their reports show. */
const createAttempts = ({ events, logger, observer, self, signal }: RecoveryContext, deps: DefragmentationDeps) => {
  let own: ReclaimStatus | null = null;
  const listAll = (): ReclaimStatus[] =>
    [own, ...observer.members().map(({ id }) => observer.getPeerReport(id)?.status.reclaim ?? null)]
      .filter((status) => status !== null)
      .sort((a, b) => b.startedAt.localeCompare(a.startedAt));
  const findRunning = () => listAll().find(({ endedAt }) => endedAt === null);
  const run = async (startedAt: string, onEnd?: OnEnd): Promise<void> => {
    logger.warn('the etcd database is full; starting compaction and defragmentation');
    const error = await reclaim(deps, signal).then(() => null, toAppError);
    const endedAt = new Date(clock.now()).toISOString();
    own = { startedAt, endedAt, error: error && { code: error.code, message: error.message, hint: error.hint } };
    if (error !== null) logger.error({ err: error }, 'failed to compact and defragment the etcd database');
    else events.record({ type: 'database.defragmented', subject: self().name, detail: 'The database was full' });
    await onEnd?.(error);
  };
  return {
    reportedState: (): ReclaimStatus | null => own,
    isRunning: (): boolean => findRunning() !== undefined,
    /** Returns the latest attempt of any replica, or null. */
    describe: (): Task | null => listAll().map(describeReclaim)[0] ?? null,
    /** Starts an attempt, or returns the one in progress. `onEnd` is called if this call has started one. */
    begin: (onEnd?: OnEnd): Task => {
      const running = findRunning();
      if (running !== undefined) return describeReclaim(running);
      own = { startedAt: new Date(clock.now()).toISOString(), endedAt: null, error: null };
      run(own.startedAt, onEnd).catch((err: unknown) =>
        logger.warn({ err }, 'failed to record the result of the defragmentation'),
      );
      return describeReclaim(own);
    },
  };
};

/** Creates the recovery from etcd's NOSPACE alarm. */
export const createFullDatabaseRecovery = (context: RecoveryContext, deps: DefragmentationDeps) => {
  const { etcd, logger, observer, self, signal } = context;
  const attempts = createAttempts(context, deps);
  const { begin, isRunning } = attempts;
  // A member that is restarting with a larger quota does not respond, so an error counts as "still full".
  const isFull = async (): Promise<boolean> =>
    (await etcd.alarms({ signal, timeoutMs: ALARM_TIMEOUT_MS }).catch(() => [{ kind: 'NOSPACE' }])).some(
      ({ kind }) => kind === 'NOSPACE',
    );

  const freeSpace = async (): Promise<boolean> => {
    const deadline = clock.monotonic() + WAIT_TIMEOUT_MS;
    let notBefore = 0;
    while (await isFull()) {
      if (clock.monotonic() >= deadline) return false;
      if (!isRunning() && clock.monotonic() >= notBefore) {
        notBefore = clock.monotonic() + RETRY_DELAY_MS;
        begin();
      }
      await clock.sleep(ALARM_POLL_INTERVAL_MS, signal);
    }
    return true;
  };
  let pending: Promise<boolean> | null = null;

  return {
    ...attempts,
    /**
     * Frees space, and resolves to true when etcd accepts writes again, or to false on timeout. Concurrent callers
     * share one attempt.
     */
    waitForSpace: (callerSignal: AbortSignal): Promise<boolean> => {
      pending ??= freeSpace().finally(() => {
        pending = null;
      });
      return raceAbort(pending, callerSignal);
    },
    /** Starts the loop in which the leader recovers from a full database even if no client is writing. */
    start: (): void => {
      const backoff = createBackoff(BACKOFF);
      let notBefore = 0;
      const hasAlarm = (): boolean => observer.feed.get().healthChecks.some(({ code }) => code === 'ALARM_NOSPACE');
      const run = (): void => {
        if (!hasAlarm()) {
          if (clock.monotonic() >= notBefore) backoff.reset();
          return;
        }
        if (observer.feed.get().leaderId !== self().memberId || isRunning() || clock.monotonic() < notBefore) return;
        notBefore = clock.monotonic() + backoff.next();
        begin();
      };
      const pause = { until: observer.changes, unless: hasAlarm };
      runLoop({ name: 'full database recovery', everyMs: CHECK_INTERVAL_MS, pause, signal, logger, run });
    },
  };
};
