/**
 * Recovers from a full etcd database. A full database rejects all writes, so no job can be enqueued to free space.
 * Instead, the leader compacts and defragments directly. Any replica whose write is rejected does the same immediately,
 * and then retries the write.
 */

import { raceAbort } from '@quorate/kit/abort';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock as clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { DefragmentationRunner } from './defragmentation-runner';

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

type RecoveryContext = Pick<ServiceContext, 'etcd' | 'events' | 'observer' | 'self' | 'signal'> & {
  readonly logger: Logger;
};

/** Creates the recovery from etcd's NOSPACE alarm. */
export const createFullDatabaseRecovery = (
  { etcd, events, logger, observer, self, signal }: RecoveryContext,
  runner: DefragmentationRunner,
) => {
  const startDefragmentation = (): void => {
    logger.warn('the etcd database is full; starting compaction and defragmentation');
    runner.start(async ({ phase }) => {
      if (phase === 'done')
        events.record({
          type: 'database.defragmented',
          subject: self().name,
          detail: 'Started automatically because the database was full',
        });
    });
  };
  const isRunning = (): boolean =>
    runner.state().phase === 'running' ||
    observer.members().some(({ id }) => observer.getPeerReport(id)?.status.reclaim?.phase === 'running');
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
        startDefragmentation();
      }
      await clock.sleep(ALARM_POLL_INTERVAL_MS, signal);
    }
    return true;
  };
  let pending: Promise<boolean> | null = null;

  return {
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
      const run = (): void => {
        const { healthChecks, leaderId } = observer.feed.get();
        if (!healthChecks.some(({ code }) => code === 'ALARM_NOSPACE')) {
          if (clock.monotonic() >= notBefore) backoff.reset();
          return;
        }
        if (leaderId !== self().memberId || isRunning() || clock.monotonic() < notBefore) return;
        notBefore = clock.monotonic() + backoff.next();
        startDefragmentation();
      };
      runLoop({ name: 'full database recovery', everyMs: CHECK_INTERVAL_MS, signal, logger, run });
    },
  };
};
