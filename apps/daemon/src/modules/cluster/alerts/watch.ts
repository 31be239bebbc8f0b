/** Follows the findings of this replica, notes what becomes of them, and tells the channels. */

import { type ChannelRow, owedTo } from '@quorate/core/alerts/channel';
import {
  type AlertState,
  findingKey,
  findingsOf,
  type Incident,
  isAtLeast,
  isOwn,
  PLANNED_MS,
  planSteps,
  SETTLE_MS,
} from '@quorate/core/alerts/incident';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Severity } from '@quorate/core/health/condition';
import type { HealthView } from '@quorate/core/health/evaluate';
import { runLoop } from '@quorate/kit/loop';
import { retryAfterMsOf } from '@quorate/kit/retry-after';
import type { Here } from '../../../platform/context';
import { createJournal, type Journal, type JournalHere } from './journal';
import type { AlertsStore, StoredAlerts } from './store';

export type WatchHere = JournalHere &
  Pick<Here, 'clock' | 'gate' | 'logger' | 'signal'> & {
    readonly setFailingChannels: (failing: HealthView['failingChannels']) => void;
  };

type Given = {
  readonly store: AlertsStore;
  /** Sends, and writes into the channel whether it arrived. Throws why it did not. */
  readonly tell: (
    channel: ChannelRow,
    told: { readonly incident: Incident; readonly state: AlertState },
    signal: AbortSignal,
  ) => Promise<void>;
};

/** A change of the picture or of what is stored wakes it. Only time does: the end of a grace, of a mute, of quiet times. */
const TURN_MS = { unsettled: 500, otherwise: 10_000 };
const RETRY_MS = { first: 1_000, longest: 60_000 };
/** Alerts are urgent, so a receiver's Retry-After header delays them by ten minutes at most. */
const MAX_RETRY_AFTER_MS = 600_000;

export const watchFindings = (here: WatchHere, { store, tell }: Given): void => {
  const { clock, observer, signal } = here;
  const logger = here.logger.child({ component: 'alerts' });
  const journal = createJournal(here, store);
  const seen = createSeen(clock);
  const post = createPost(here, { journal, tell, wake: () => loop.wake() });

  const run = async (at: AbortSignal): Promise<void> => {
    const stored = journal.stored();
    if (stored === null) return;
    const etcd = observer.etcdStatus();
    const view = { status: observer.feed.get(), hasLeader: etcd !== null && etcd.leaderId !== 0n };
    const flush = async (): Promise<void> =>
      etcd !== null && view.hasLeader ? journal.flush(etcd.raftTerm, at) : undefined;
    seen.look(findingsOf(view).map(findingKey));
    // First what was noted without a leader: some of it may turn out not to have happened.
    await flush();
    const steps = planSteps({
      ...view,
      nowMs: clock.now(),
      incidents: journal.incidents(),
      unchangedMs: seen.unchangedMs,
      leastWanted: leastOf(stored),
    });
    journal.note(steps, view.hasLeader);
    await flush();
    post.deliver(view.hasLeader);
  };
  const loop = runLoop({
    name: 'alerts',
    everyMs: () =>
      seen.isUnsettled() || journal.isBehind() || post.isRetrying() ? TURN_MS.unsettled : TURN_MS.otherwise,
    backoff: { baseMs: 250, maxMs: 1_000 },
    wake: observer.feed.watch(signal),
    signal,
    logger,
    run,
  });

  const follow = async (at: AbortSignal): Promise<void> => {
    const read = async (): Promise<bigint> => {
      const { channels, revision } = journal.keep(await store.read({ signal: at, serializable: true }));
      here.setFailingChannels(
        channels.flatMap(({ name, failure }) => (failure === null ? [] : [{ channel: name, failure }])),
      );
      loop.wake();
      return revision;
    };
    for await (const _ of store.changes(await read(), at)) await read();
  };
  runLoop({ name: 'alert state watch', everyMs: 1_000, signal, logger, run: follow });
};

const leastOf = ({ channels }: StoredAlerts): Severity | null =>
  channels.reduce<Severity | null>(
    (least, { severity }) => (least !== null && isAtLeast(severity, least) ? least : severity),
    null,
  );

/** No grace ends between these two. */
const isNearGrace = (ms: number): boolean =>
  ms <= SETTLE_MS || (ms >= PLANNED_MS - TURN_MS.otherwise && ms <= PLANNED_MS);

/** Since when each finding stands, or does not; what was never seen has not stood since the first look. */
const createSeen = (clock: WatchHere['clock']) => {
  const beganMs = clock.monotonic();
  const changedAt = new Map<string, number>();
  let standing: ReadonlySet<string> = new Set();
  const unchangedMs = (key: string): number => clock.monotonic() - (changedAt.get(key) ?? beganMs);
  return {
    unchangedMs,
    isUnsettled: (): boolean => [...changedAt.keys()].some((key) => isNearGrace(unchangedMs(key))),
    look: (keys: readonly string[]): void => {
      const now = new Set(keys);
      for (const key of [...now, ...standing])
        if (now.has(key) !== standing.has(key)) changedAt.set(key, clock.monotonic());
      standing = now;
    },
  };
};

type Posting = Pick<Given, 'tell'> & { readonly journal: Journal; readonly wake: () => void };

/** One message at a time to each channel, so that a slow one holds up no other, and none hears of an end before the beginning. */
const createPost = ({ clock, gate, logger, observer, signal }: WatchHere, { journal, tell, wake }: Posting) => {
  const busy = new Set<string>();
  /** By what is sealed in the channel: one that was set anew is tried at once. */
  const retries = new Map<string, { readonly atMs: number; readonly afterMs: number }>();

  const send = async (channel: ChannelRow, told: Parameters<Given['tell']>[1]): Promise<void> => {
    const { incident, state } = told;
    busy.add(channel.name);
    try {
      await tell(channel, told, signal);
      retries.delete(channel.sealed);
      journal.note(
        [{ kind: 'tell', key: findingKey(incident), episode: incident.episode, channel: channel.name, state }],
        true,
      );
      logger.info({ channel: channel.name, check: incident.code, subject: incident.subject, state }, 'alert sent');
    } catch (error) {
      if (signal.aborted) return;
      const before = retries.get(channel.sealed);
      const afterMs = Math.min(RETRY_MS.longest, before === undefined ? RETRY_MS.first : 2 * before.afterMs);
      const requestedMs = Math.min(retryAfterMsOf(error), MAX_RETRY_AFTER_MS);
      retries.set(channel.sealed, { atMs: clock.monotonic() + Math.max(afterMs, requestedMs), afterMs });
      if (before === undefined)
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
    isRetrying: (): boolean => [...retries.values()].some(({ atMs }) => atMs + TURN_MS.otherwise > clock.monotonic()),
    /** Without a leader nothing can be agreed on: only that is told then, by each side. */
    deliver: (hasLeader: boolean): void => {
      const { channels = [], mutes = [] } = journal.stored() ?? {};
      if (channels.length === 0 || !gate.isOpen()) return;
      const status = observer.feed.get();
      const own = [...journal.incidents()].filter(
        ([key, incident]) => isOwn(incident, status) && (hasLeader ? !journal.isUnsure(key) : key === 'NO_QUORUM'),
      );
      const worstFirst = own
        .map(([, incident]) => incident)
        .sort((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical') || a.sinceMs - b.sinceMs);
      for (const channel of channels) {
        if (busy.has(channel.name) || (retries.get(channel.sealed)?.atMs ?? 0) > clock.monotonic()) continue;
        const [owed] = worstFirst.flatMap((incident) => {
          const state = owedTo(channel, incident, { mutes, nowMs: clock.now() });
          return state === null ? [] : [{ incident, state }];
        });
        if (owed !== undefined) void send(channel, owed);
      }
    },
  };
};
