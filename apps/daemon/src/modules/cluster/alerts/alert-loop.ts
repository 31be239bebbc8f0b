/** The alert loop. It keeps the incidents up to date, publishes the open ones, and sends their alerts. */

import { isDeepStrictEqual } from 'node:util';
import { type AlertState, type ChannelRecord, getPendingAlert } from '@quorate/core/alerts/channel';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Incident } from '@quorate/core/api/incidents';
import { toAppError } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/health-view';
import { QUORUM_KEY } from '@quorate/core/incidents/causes';
import { chooseReporter, isResponsibleFor } from '@quorate/core/incidents/plan';
import { type IncidentRecord, sortIncidents, toIncident } from '@quorate/core/incidents/record';
import { runLoop } from '@quorate/kit/loop';
import { getRetryAfterMs } from '@quorate/kit/retry-after';
import type { ServiceContext } from '../../../platform/context';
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
  /** Sends an alert and stores the delivery result in the channel's record. Rejects if the delivery fails. */
  readonly notify: (
    channel: ChannelRecord,
    notification: { readonly incident: IncidentRecord; readonly state: AlertState },
    signal: AbortSignal,
  ) => Promise<void>;
};

/**
 * The loop interval. Changes of the status or the stored state wake the loop, so the interval matters only for
 * time-based changes, such as the end of a grace period, a mute or quiet hours.
 */
const LOOP_INTERVAL_MS = { unsettled: 1_000, otherwise: 10_000 };
const RETRY_MS = { first: 1_000, longest: 60_000 };
/** Alerts are urgent, so a receiver's Retry-After header delays them by ten minutes at most. */
const MAX_RETRY_AFTER_MS = 600_000;

/** Starts the alert loop and a watch on the stored alert state. Both run until the context's signal is aborted. */
export const startAlertLoop = (context: AlertLoopContext, { store, journal, notify }: AlertLoopDeps): void => {
  const { observer, signal } = context;
  const logger = context.logger.child({ component: 'alerts' });
  const tracker = createTracker(context, journal);
  const dispatcher = createDispatcher(context, { journal, notify, wake: () => loop.wake() });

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
    const hasLeader = etcd !== null && etcd.leaderId !== 0n && !isAlone(status);
    const flush = async () => hasLeader && journal.flush(etcd.raftTerm, runSignal);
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
      journal.enqueue(tracker.plan(status, hasLeader), hasLeader);
      publish();
    }
    await flush();
    dispatcher.deliver(hasLeader);
  };
  const loop = runLoop({
    name: 'alerts',
    everyMs: () =>
      tracker.isUnsettled() || journal.hasPendingSteps() || dispatcher.isRetrying()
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

type DispatcherDeps = Pick<AlertLoopDeps, 'journal' | 'notify'> & { readonly wake: () => void };

/**
 * Creates the dispatcher, which sends one alert at a time to each channel. A slow channel therefore does not delay the
 * others, and no channel receives a resolution before the alert itself.
 */
const createDispatcher = (
  { clock, gate, logger, observer, restoreHold, signal }: AlertLoopContext,
  { journal, notify, wake }: DispatcherDeps,
) => {
  const busy = new Set<string>();
  /** The retry state by the channel's encrypted target, so that a reconfigured channel is tried immediately. */
  const retries = new Map<string, { readonly atMs: number; readonly backoffMs: number }>();

  const send = async (channel: ChannelRecord, notification: Parameters<AlertLoopDeps['notify']>[1]): Promise<void> => {
    const { incident, state } = notification;
    busy.add(channel.name);
    try {
      await notify(channel, notification, signal);
      retries.delete(channel.ciphertext);
      const notified = state === 'resolved' ? state : incident.current.severity;
      journal.enqueue([{ kind: 'notify', id: incident.id, channel: channel.name, notified }], true);
      logger.info({ channel: channel.name, incident: incident.id, state }, 'alert sent');
    } catch (error) {
      if (signal.aborted) return;
      const previousRetry = retries.get(channel.ciphertext);
      const backoffMs = Math.min(
        RETRY_MS.longest,
        previousRetry === undefined ? RETRY_MS.first : 2 * previousRetry.backoffMs,
      );
      const requestedMs = Math.min(getRetryAfterMs(error), MAX_RETRY_AFTER_MS);
      retries.set(channel.ciphertext, { atMs: clock.monotonic() + Math.max(backoffMs, requestedMs), backoffMs });
      if (previousRetry === undefined)
        logger.warn(
          { channel: channel.name, reason: toAppError(error).message, hint: toAppError(error).hint },
          'failed to send an alert',
        );
    } finally {
      busy.delete(channel.name);
      wake();
    }
  };

  return {
    isRetrying: (): boolean =>
      [...retries.values()].some(({ atMs }) => atMs + LOOP_INTERVAL_MS.otherwise > clock.monotonic()),
    /**
     * Sends the next due alert to each channel. Without a leader, the replicas cannot coordinate, so each side of a
     * partition sends only `NO_QUORUM`.
     */
    deliver: (hasLeader: boolean): void => {
      const { channels = [], mutes = [] } = journal.stored() ?? {};
      if (channels.length === 0 || !gate.isOpen()) return;
      // A review keeps the channels from before the restore. If those are lost, the restored ones wait for the acceptance.
      const hold = restoreHold.feed.get();
      if (hold === undefined || hold?.newerState === 'lost') return;
      const status = observer.feed.get();
      // A replica that has only lost its link to the leader leaves the alert to the others.
      const isLeaderKnown = status.members.some(({ id }) => {
        const report = observer.getPeerReport(id);
        return report?.isFresh === true && !report.status.isLearner && report.status.leaderId !== null;
      });
      const maySend = (incident: IncidentRecord): boolean =>
        hasLeader
          ? isResponsibleFor(incident, status) && !journal.hasPendingChange(incident.id)
          : incident.scope.key === QUORUM_KEY && !isLeaderKnown && chooseReporter(status) === status.servedBy.name;
      const worstFirst = sortIncidents(journal.incidents().filter(maySend));
      for (const channel of channels) {
        if (busy.has(channel.name) || (retries.get(channel.ciphertext)?.atMs ?? 0) > clock.monotonic()) continue;
        const [due] = worstFirst.flatMap((incident) => {
          const state = getPendingAlert(channel, incident, { mutes, nowMs: clock.now() });
          return state === null ? [] : [{ incident, state }];
        });
        if (due !== undefined) void send(channel, due);
      }
    },
  };
};
