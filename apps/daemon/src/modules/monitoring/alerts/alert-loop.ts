/** The alert loop. It keeps the incidents up to date, publishes the open ones, and sends their alerts. */

import { isDeepStrictEqual } from 'node:util';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Incident } from '@quorate/core/api/incidents';
import type { HealthView } from '@quorate/core/health/health-view';
import { sortIncidents, toIncident } from '@quorate/core/incidents/record';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { createDispatcher, type Notify } from './dispatcher';
import type { Journal } from './journal';
import type { AlertsStore } from './store';
import { createTracker, type TrackerContext } from './tracker';

export type AlertLoopContext = TrackerContext &
  Pick<ServiceContext, 'gate' | 'logger' | 'observer' | 'restoreHold' | 'signal'> & {
    readonly setFailingChannels: (failing: HealthView['failingChannels']) => void;
    readonly setIncidents: (incidents: readonly Incident[]) => void;
  };

type AlertLoopDeps = {
  readonly store: AlertsStore;
  readonly journal: Journal;
  readonly notify: Notify;
};

/**
 * The loop interval. Changes of the status or the stored state wake the loop, so the interval matters only for
 * time-based changes, such as the end of a grace period, a mute or quiet hours.
 */
const LOOP_INTERVAL_MS = { unsettled: 1_000, otherwise: 10_000 };

/** Starts the alert loop and a watch on the stored alert state. Both run until the context's signal is aborted. */
export const startAlertLoop = (context: AlertLoopContext, { store, journal, notify }: AlertLoopDeps): void => {
  const { observer, signal } = context;
  const logger = context.logger.child({ component: 'alerts' });
  const tracker = createTracker(context, journal);
  const dispatcher = createDispatcher(context, { journal, notify, wake: () => loop.wake() });

  let isWaiting = false;
  const publish = (): void => {
    const open = sortIncidents(journal.incidents().filter(({ untilMs }) => untilMs === null)).map(toIncident);
    if (isDeepStrictEqual(open, observer.feed.get().incidents)) return;
    context.setIncidents(open);
    observer.rebuildStatus();
  };
  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (journal.stored() === null) return;
    const etcd = observer.etcdStatus();
    const status = observer.feed.get();
    // After a time without a leader, nothing is written until the voters have said whether they had one.
    const downtime = observer.findDowntime();
    const hasLeader = etcd !== null && etcd.leaderId !== 0n && !isAlone(status) && downtime !== undefined;
    const flush = async () => hasLeader && journal.flush(downtime, runSignal);
    isWaiting = downtime === undefined;
    try {
      // First write the steps that were recorded without a leader, because some of them may turn out to be wrong.
      await flush();
      if (hasLeader) await tracker.readActions(status, runSignal);
    } catch (error) {
      // An etcd whose disk hangs still names a leader. Written later, these steps would compete with the true incident.
      journal.discardChanges();
      throw error;
    } finally {
      // The status shows the incidents even while etcd rejects writes.
      journal.enqueue(tracker.plan(status, { hasLeader, downtime: downtime ?? null }), hasLeader);
      publish();
    }
    await flush();
    dispatcher.deliver(hasLeader);
  };
  const loop = runLoop({
    name: 'alerts',
    everyMs: () =>
      isWaiting || tracker.isUnsettled() || journal.hasPendingSteps() || dispatcher.isRetrying()
        ? LOOP_INTERVAL_MS.unsettled
        : LOOP_INTERVAL_MS.otherwise,
    backoff: { baseMs: 250, maxMs: 1_000 },
    wake: observer.feed.watch(signal),
    signal,
    logger,
    run,
  });

  const watchStoredState = async (runSignal: AbortSignal): Promise<void> => {
    const read = async (): Promise<bigint> => {
      const { channels, revision } = journal.updateStored(await store.read({ signal: runSignal, serializable: true }));
      context.setFailingChannels(
        channels.flatMap(({ name, failure }) => (failure === null ? [] : [{ channel: name, failure }])),
      );
      loop.wake();
      return revision;
    };
    for await (const _ of store.changes(await read(), runSignal)) await read();
  };
  runLoop({ name: 'alert state watch', everyMs: 1_000, signal, logger, run: watchStoredState });
};

/**
 * Returns true for a follower that gets timely responses from none of several other voters. Its own link is then at
 * fault, even if etcd's small packets still pass, and the others report that.
 */
const isAlone = ({ members, leaderId, servedBy }: ClusterStatus): boolean => {
  const others = members.filter(({ role, isSelf }) => role === 'voter' && !isSelf);
  return leaderId !== servedBy.memberId && others.length > 1 && others.every(({ phase }) => phase !== 'ready');
};
