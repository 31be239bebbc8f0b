/**
 * The alert loop. It tracks the failing health checks in this replica's cluster status, raises and resolves incidents,
 * and notifies the alert channels.
 */

import { type ChannelRecord, getPendingNotification } from '@quorate/core/alerts/channel';
import {
  type AlertState,
  getAlertableChecks,
  type Incident,
  isResponsibleFor,
  isSeverityAtLeast,
  PLANNED_RESTART_MS,
  planSteps,
  SETTLE_MS,
  toAlertKey,
} from '@quorate/core/alerts/incident';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Severity } from '@quorate/core/health/health-check';
import type { HealthView } from '@quorate/core/health/health-view';
import { runLoop } from '@quorate/kit/loop';
import { getRetryAfterMs } from '@quorate/kit/retry-after';
import type { ServiceContext } from '../../../platform/context';
import { createJournal, type Journal, type JournalContext } from './journal';
import type { AlertsStore, StoredAlerts } from './store';

export type AlertLoopContext = JournalContext &
  Pick<ServiceContext, 'clock' | 'gate' | 'logger' | 'restoreHold' | 'signal'> & {
    readonly setFailingChannels: (failing: HealthView['failingChannels']) => void;
  };

type AlertLoopDeps = {
  readonly store: AlertsStore;
  /** Sends an alert and stores the delivery result in the channel's record. Rejects if the delivery fails. */
  readonly notify: (
    channel: ChannelRecord,
    notification: { readonly incident: Incident; readonly state: AlertState },
    signal: AbortSignal,
  ) => Promise<void>;
};

/**
 * The loop interval. Changes of the status or the stored state wake the loop, so the interval matters only for
 * time-based changes, such as the end of a grace period, a mute or quiet hours.
 */
const LOOP_INTERVAL_MS = { unsettled: 500, otherwise: 10_000 };
const RETRY_MS = { first: 1_000, longest: 60_000 };
/** Alerts are urgent, so a receiver's Retry-After header delays them by ten minutes at most. */
const MAX_RETRY_AFTER_MS = 600_000;

/** Starts the alert loop and a watch on the stored alert state. Both run until the context's signal is aborted. */
export const startAlertLoop = (context: AlertLoopContext, { store, notify }: AlertLoopDeps): void => {
  const { clock, observer, signal } = context;
  const logger = context.logger.child({ component: 'alerts' });
  const journal = createJournal(context, store);
  const tracker = createCheckTracker(clock);
  const dispatcher = createDispatcher(context, { journal, notify, wake: () => loop.wake() });

  const run = async (runSignal: AbortSignal): Promise<void> => {
    const stored = journal.stored();
    if (stored === null) return;
    const etcd = observer.etcdStatus();
    const view = { status: observer.feed.get(), hasLeader: etcd !== null && etcd.leaderId !== 0n };
    const flush = async (): Promise<void> =>
      etcd !== null && view.hasLeader ? journal.flush(etcd.raftTerm, runSignal) : undefined;
    tracker.update(getAlertableChecks(view).map(toAlertKey));
    // First write the steps that were recorded without a leader, because some of them may turn out to be wrong.
    await flush();
    const steps = planSteps({
      ...view,
      nowMs: clock.now(),
      incidents: journal.incidents(),
      unchangedMs: tracker.unchangedMs,
      minSubscribedSeverity: findLowestSeverity(stored),
    });
    journal.enqueue(steps, view.hasLeader);
    await flush();
    dispatcher.deliver(view.hasLeader);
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

/** Returns the lowest severity that any channel receives, or null if there are no channels. */
const findLowestSeverity = ({ channels }: StoredAlerts): Severity | null =>
  channels.reduce<Severity | null>(
    (lowest, { severity }) => (lowest !== null && isSeverityAtLeast(severity, lowest) ? lowest : severity),
    null,
  );

/**
 * Returns whether a grace period may end soon for a health check that has been unchanged for `ms`. No grace period ends
 * between `SETTLE_MS` and `PLANNED_RESTART_MS`.
 */
const isNearGraceEnd = (ms: number): boolean =>
  ms <= SETTLE_MS || (ms >= PLANNED_RESTART_MS - LOOP_INTERVAL_MS.otherwise && ms <= PLANNED_RESTART_MS);

/**
 * Tracks how long each health check has been failing or passing. A check that has never failed counts as passing since
 * the tracker was created.
 */
const createCheckTracker = (clock: AlertLoopContext['clock']) => {
  const startedAtMs = clock.monotonic();
  const changedAt = new Map<string, number>();
  let failing: ReadonlySet<string> = new Set();
  const unchangedMs = (key: string): number => clock.monotonic() - (changedAt.get(key) ?? startedAtMs);
  return {
    unchangedMs,
    isUnsettled: (): boolean => [...changedAt.keys()].some((key) => isNearGraceEnd(unchangedMs(key))),
    update: (keys: readonly string[]): void => {
      const nowFailing = new Set(keys);
      for (const key of [...nowFailing, ...failing])
        if (nowFailing.has(key) !== failing.has(key)) changedAt.set(key, clock.monotonic());
      failing = nowFailing;
    },
  };
};

type DispatcherDeps = Pick<AlertLoopDeps, 'notify'> & { readonly journal: Journal; readonly wake: () => void };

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
      journal.enqueue(
        [{ kind: 'tell', key: toAlertKey(incident), episode: incident.episode, channel: channel.name, state }],
        true,
      );
      logger.info({ channel: channel.name, check: incident.code, subject: incident.subject, state }, 'alert sent');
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
      const ownedIncidents = [...journal.incidents()].filter(
        ([key, incident]) =>
          isResponsibleFor(incident, status) && (hasLeader ? !journal.hasPendingChange(key) : key === 'NO_QUORUM'),
      );
      const worstFirst = ownedIncidents
        .map(([, incident]) => incident)
        .sort((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical') || a.sinceMs - b.sinceMs);
      for (const channel of channels) {
        if (busy.has(channel.name) || (retries.get(channel.ciphertext)?.atMs ?? 0) > clock.monotonic()) continue;
        const [due] = worstFirst.flatMap((incident) => {
          const state = getPendingNotification(channel, incident, { mutes, nowMs: clock.now() });
          return state === null ? [] : [{ incident, state }];
        });
        if (due !== undefined) void send(channel, due);
      }
    },
  };
};
