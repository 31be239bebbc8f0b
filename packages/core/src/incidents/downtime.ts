/**
 * Finds out afterward whether the whole control plane was down. Every quorum includes a voter of the previous one, so
 * there was no leader at all during the time in which each voter of the new quorum had none.
 */
import * as z from 'zod';
import type { LeaderGap } from '../cluster/leader-gap';
import { votesNeeded } from '../cluster/quorum';
import { formatList } from '../health/format-list';
import { formatElapsed } from '../text/format';

/** What a voter has reported at `atMs`. `gap` is null if it has always had a leader. */
export type GapReport = { readonly name: string; readonly atMs: number; readonly gap: LeaderGap | null };

/** `reason` completes the sentence "The control plane was down, because …". */
export type Downtime = { readonly sinceMs: number; readonly untilMs: number; readonly reason: string };

/** All times in which the control plane was down during one incident. */
export const DowntimesSchema = z.object({
  count: z.number(),
  totalMs: z.number(),
  untilMs: z.number(),
  reason: z.string(),
});
export type Downtimes = z.infer<typeof DowntimesSchema>;

/** Returns the time without a leader, null if there was none, or undefined without the reports of a majority. */
export const findDowntime = (reports: readonly GapReport[], voters: number): Downtime | null | undefined => {
  const gaps = reports.flatMap(({ gap, ...report }) => (gap === null ? [] : { ...report, ...gap }));
  const sinceMs = Math.round(Math.max(...gaps.map(({ atMs, startedAgoMs }) => atMs - startedAgoMs)));
  const untilMs = Math.round(Math.min(...gaps.map(({ atMs, endedAgoMs }) => atMs - endedAgoMs)));
  if (gaps.length < reports.length || untilMs <= sinceMs) return null;
  if (reports.length < votesNeeded(voters)) return undefined;
  const listHosts = (wanted: LeaderGap['state']) => gaps.flatMap(({ name, state }) => (state === wanted ? name : []));
  return { sinceMs, untilMs, reason: describeReason(listHosts) };
};

const describeReason = (listHosts: (state: LeaderGap['state']) => string[]): string => {
  const off = listHosts('off').sort();
  const stopped = listHosts('stopped').sort();
  if (off.length > 0) return `${formatList(off)} ${off.length === 1 ? 'was' : 'were'} off`;
  if (stopped.length > 0) return `Quorate was not running on ${formatList(stopped)}`;
  return listHosts('alone').length > 0 ? 'the network between the hosts was down' : 'etcd could not elect a leader';
};

export const addDowntime = (before: Downtimes | undefined, { sinceMs, untilMs, reason }: Downtime): Downtimes => ({
  count: (before?.count ?? 0) + 1,
  totalMs: (before?.totalMs ?? 0) + untilMs - sinceMs,
  untilMs,
  reason: before?.reason ?? reason,
});

export const describeDowntimes = ({ count, totalMs, reason }: Downtimes) => {
  const time = formatElapsed(Math.max(1, Math.round(totalMs / 1_000)) * 1_000);
  const duration = count === 1 ? `For ${time}` : `In ${count} outages of ${time} in total`;
  return {
    title: `The control plane was down, because ${reason}.`,
    effect: `${duration}, the API accepted no changes, no job started, and no VM could fail over.`,
  };
};
