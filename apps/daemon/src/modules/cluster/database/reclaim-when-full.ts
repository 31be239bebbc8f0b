/**
 * A cluster whose database is full takes no write, so nobody could enqueue what makes room. The leader reclaims the space by itself; so does any replica that
 * is asked for a change meanwhile, at once, and makes the change then.
 */

import { raceAbort } from '@quorate/kit/abort';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock as clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import type { Reclaim } from './reclaim';

const LOOK_EVERY_MS = 2_000;
/** Where all of it is in use, another try helps only once somebody has deleted something. */
const PAUSES = { baseMs: 30_000, maxMs: 30 * 60_000 };
/** So long whoever is asked for a change waits for room; a client waits for a minute. */
const PATIENCE_MS = 25_000;
const ASK_EVERY_MS = 50;
/** One that begins anew never answers what it was asked before. */
const ANSWER_MS = 500;
/** After one that came to nothing, because another replica was at it in the same moment. */
const AGAIN_AFTER_MS = 5_000;

type FullHere = Pick<Here, 'etcd' | 'events' | 'observer' | 'self' | 'signal'> & { readonly logger: Logger };

export const createReclaimWhenFull = ({ etcd, events, logger, observer, self, signal }: FullHere, reclaim: Reclaim) => {
  const begin = (): void => {
    logger.warn('the etcd database is full; starting compaction and defragmentation');
    reclaim.start(async ({ phase }) => {
      if (phase === 'done')
        events.record({
          type: 'database.defragmented',
          subject: self().name,
          detail: 'Started automatically because the database was full',
        });
    });
  };
  const isUnderWay = (): boolean =>
    reclaim.state().phase === 'running' ||
    observer.members().some(({ id }) => observer.heard(id)?.status.reclaim?.phase === 'running');
  // A member that is started anew for more room answers nobody meanwhile.
  const isFull = async (): Promise<boolean> =>
    (await etcd.alarms({ signal, timeoutMs: ANSWER_MS }).catch(() => [{ kind: 'NOSPACE' }])).some(
      ({ kind }) => kind === 'NOSPACE',
    );

  const makeRoom = async (): Promise<boolean> => {
    const until = clock.monotonic() + PATIENCE_MS;
    let notBefore = 0;
    while (await isFull()) {
      if (clock.monotonic() >= until) return false;
      if (!isUnderWay() && clock.monotonic() >= notBefore) {
        notBefore = clock.monotonic() + AGAIN_AFTER_MS;
        begin();
      }
      await clock.sleep(ASK_EVERY_MS, signal);
    }
    return true;
  };
  let making: Promise<boolean> | null = null;

  return {
    /** Resolves once writes are taken again: true. False: that takes longer than anybody waits. All who wait do it together. */
    untilRoom: (at: AbortSignal): Promise<boolean> => {
      making ??= makeRoom().finally(() => {
        making = null;
      });
      return raceAbort(making, at);
    },
    /** Has this replica look after it while it leads, also when nobody asks for anything. */
    follow: (): void => {
      const pauses = createBackoff(PAUSES);
      let notBefore = 0;
      const run = (): void => {
        const { healthChecks, leaderId } = observer.feed.get();
        if (!healthChecks.some(({ code }) => code === 'ALARM_NOSPACE')) {
          if (clock.monotonic() >= notBefore) pauses.reset();
          return;
        }
        if (leaderId !== self().memberId || isUnderWay() || clock.monotonic() < notBefore) return;
        notBefore = clock.monotonic() + pauses.next();
        begin();
      };
      runLoop({ name: 'full database recovery', everyMs: LOOK_EVERY_MS, signal, logger, run });
    },
  };
};
