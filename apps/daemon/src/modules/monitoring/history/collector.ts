/** Fetches the finished minutes of a set of hosts, once per minute and host. Nodes and replicas each have a collector. */

import { RECENT_MINUTES, type RecentMetrics } from '@quorate/core/history/wire';
import { MINUTE_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';

/** A host's report. Its minutes are numbered by the cluster's clock. */
export type HostReport = Omit<RecentMetrics, 'nowMs'> & { readonly host: string };

type CollectorDeps = {
  readonly clock: Pick<Clock, 'now'>;
  readonly listHosts: () => readonly string[];
  /** Requests the last `minutes` minutes. It must have a timeout. */
  readonly fetch: (host: string, minutes: number) => Promise<RecentMetrics>;
};

/** The interval at which `collect` is meant to be called. */
export const COLLECT_EVERY_MS = 5_000;
/** The hosts of a large cluster are spread over this many rounds. */
const ROUNDS_PER_MINUTE = 10;
const MIN_HOSTS_PER_ROUND = 25;
/** Leaves time for a host whose clock is slightly behind to finish its minute. */
const DELAY_MS = 1_000;

/** Creates the function that runs one round. It omits hosts that fail, and requests their minutes again later. */
export const createCollector = ({ clock, listHosts, fetch }: CollectorDeps) => {
  /** For each host, the minute of the last request, the first missing minute, and how far its clock is ahead. */
  const progress = new Map<string, { requestedIn: number; nextMinute: number; aheadMs: number }>();

  const collectHost = async (host: string, minute: number): Promise<HostReport[]> => {
    const state = { nextMinute: 0, aheadMs: 0, ...progress.get(host), requestedIn: minute };
    progress.set(host, state);
    const expectedMinute = Math.floor((clock.now() + state.aheadMs + DELAY_MS) / MINUTE_MS);
    const count = Math.min(RECENT_MINUTES, Math.max(1, expectedMinute - state.nextMinute));
    const response = await fetch(host, count).catch(() => null);
    if (response === null) return [];
    // A host that has just started has no load yet, and is called again in the next round.
    if (response.load === null) state.requestedIn = minute - 1;
    const shift = Math.round((clock.now() - response.nowMs) / MINUTE_MS);
    const hostMinute = Math.floor(response.nowMs / MINUTE_MS);
    state.nextMinute = hostMinute + shift;
    state.aheadMs = response.nowMs + shift * MINUTE_MS - clock.now();
    const minutes = response.minutes
      .filter((entry) => entry.minute < hostMinute && entry.minute >= hostMinute - count)
      .map((entry) => ({ ...entry, minute: entry.minute + shift }));
    return [{ host, load: response.load, minutes }];
  };

  return async (): Promise<HostReport[]> => {
    const minute = Math.floor((clock.now() - DELAY_MS) / MINUTE_MS);
    const hosts = listHosts();
    for (const [host, { requestedIn }] of progress)
      if (requestedIn < minute - RECENT_MINUTES && !hosts.includes(host)) progress.delete(host);
    const getRequestedIn = (host: string): number => progress.get(host)?.requestedIn ?? 0;
    const due = hosts
      .filter((host) => getRequestedIn(host) !== minute)
      .sort((a, b) => getRequestedIn(a) - getRequestedIn(b))
      .slice(0, Math.max(MIN_HOSTS_PER_ROUND, Math.ceil(hosts.length / ROUNDS_PER_MINUTE)));
    return (await Promise.all(due.map((host) => collectHost(host, minute)))).flat();
  };
};
