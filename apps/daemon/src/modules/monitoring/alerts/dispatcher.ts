/** Chooses the alerts that are due, sends them, and retries those that fail. The alert loop calls it in each round. */

import { type AlertState, type ChannelRecord, getPendingAlert } from '@quorate/core/alerts/channel';
import { toAppError } from '@quorate/core/errors/app-error';
import { QUORUM_KEY } from '@quorate/core/health/parts';
import { chooseReporter, isResponsibleFor } from '@quorate/core/incidents/plan';
import { type IncidentRecord, sortIncidents } from '@quorate/core/incidents/record';
import { getRetryAfterMs } from '@quorate/kit/retry-after';
import type { ServiceContext } from '../../../platform/context';
import type { Journal } from './journal';
import { isPartlyDelivered } from './send';

type Notification = { readonly incident: IncidentRecord; readonly state: AlertState };
/** Sends an alert and stores the delivery result in the channel's record. Rejects if the delivery fails. */
export type Notify = (channel: ChannelRecord, notification: Notification, signal: AbortSignal) => Promise<void>;
type DispatcherContext = Pick<ServiceContext, 'clock' | 'gate' | 'logger' | 'observer' | 'restoreHold' | 'signal'>;
type DispatcherDeps = { readonly journal: Journal; readonly notify: Notify; readonly wake: () => void };
type Retry = {
  readonly atMs: number;
  readonly backoffMs: number;
  /** The incidents whose alerts have failed since the channel's last delivery, with the latest failure last. */
  readonly failedIds: readonly string[];
};

const RETRY_MS = { first: 1_000, longest: 60_000 };
/** Alerts are urgent, so a receiver's Retry-After header delays them by ten minutes at most. */
const MAX_RETRY_AFTER_MS = 600_000;
/** A retry that is overdue by this much has no alert left to send. */
const RETRY_OVERDUE_MS = 10_000;

/**
 * Creates the dispatcher, which sends one alert at a time to each channel. A slow channel therefore does not delay the
 * others, and no channel receives a resolution before the alert itself.
 */
export const createDispatcher = (
  { clock, gate, logger, observer, restoreHold, signal }: DispatcherContext,
  { journal, notify, wake }: DispatcherDeps,
) => {
  const busy = new Set<string>();
  /** The retry state by the channel's encrypted target, so that a reconfigured channel is tried immediately. */
  const retries = new Map<string, Retry>();

  const send = async (channel: ChannelRecord, notification: Notification): Promise<void> => {
    const { incident, state } = notification;
    busy.add(channel.name);
    try {
      await notify(channel, notification, signal).catch((error: unknown) => {
        // A retry would repeat the alert for the other recipients. The channel's failure names the rejected ones.
        if (!isPartlyDelivered(error)) throw error;
      });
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
      const atMs = clock.monotonic() + Math.max(backoffMs, requestedMs);
      const failedIds = [...(previousRetry?.failedIds ?? []).filter((id) => id !== incident.id), incident.id];
      retries.set(channel.ciphertext, { atMs, backoffMs, failedIds });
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
    isRetrying: (): boolean => [...retries.values()].some(({ atMs }) => atMs + RETRY_OVERDUE_MS > clock.monotonic()),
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
        const { atMs = 0, failedIds = [] } = retries.get(channel.ciphertext) ?? {};
        if (busy.has(channel.name) || atMs > clock.monotonic()) continue;
        // A failed alert waits for the others, so that one that the receiver always rejects does not block them.
        const queue = worstFirst.toSorted((a, b) => failedIds.indexOf(a.id) - failedIds.indexOf(b.id));
        const [due] = queue.flatMap((incident) => {
          const state = getPendingAlert(channel, incident, { mutes, nowMs: clock.now() });
          return state === null ? [] : [{ incident, state }];
        });
        if (due !== undefined) void send(channel, due);
      }
    },
  };
};
