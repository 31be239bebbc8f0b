/**
 * The state of the Raft links between members, for the cluster status. Each member reports its own connections, and a
 * link combines the reports of its two ends.
 */
import * as z from 'zod';
import { MemberIdSchema } from './member';

/** One member's report of its connection to another member. */
export const PeerLinkSchema = z.object({
  toId: MemberIdSchema,
  isUp: z.boolean(),
  /** The mean round-trip time in the last measured 30 seconds, or null before the first measurement. */
  rttMs: z.number().nonnegative().nullable(),
});
export type PeerLink = z.infer<typeof PeerLinkSchema>;

/**
 * - `up`: both ends report a connection.
 * - `one-way`: only one of the two ends reports a connection.
 * - `cut`: every end that reported has lost the connection.
 * - `unknown`: neither end reported, or only one did and it reports a connection. A single report is not enough,
 *   because etcd stays connected to a frozen host for a long time.
 */
export const LINK_STATES = ['up', 'one-way', 'cut', 'unknown'] as const;
export const LinkSchema = z.object({
  fromId: MemberIdSchema,
  toId: MemberIdSchema,
  state: z.enum(LINK_STATES),
  /** The slower of the round-trip times that the two ends measured. */
  rttMs: z.number().nonnegative().nullable(),
});
export type Link = z.infer<typeof LinkSchema>;

/**
 * Builds one link per pair of members, in the order of `memberIds`.
 *
 * @param reports - The recent reports, by member ID. A member that is down has no report, so the state of its links
 *   comes from the other ends.
 */
export const buildLinks = (memberIds: readonly string[], reports: ReadonlyMap<string, readonly PeerLink[]>): Link[] =>
  memberIds.flatMap((fromId, index) =>
    memberIds.slice(index + 1).map((toId) => {
      const ends = [findReport(reports, fromId, toId), findReport(reports, toId, fromId)].filter((end) => end !== null);
      const rtts = ends.flatMap((end) => (end.isUp && end.rttMs !== null ? [end.rttMs] : []));
      return { fromId, toId, state: toLinkState(ends), rttMs: rtts.length === 0 ? null : Math.max(...rtts) };
    }),
  );

const findReport = (reports: ReadonlyMap<string, readonly PeerLink[]>, fromId: string, toId: string): PeerLink | null =>
  reports.get(fromId)?.find((link) => link.toId === toId) ?? null;

const toLinkState = (ends: readonly PeerLink[]): Link['state'] => {
  if (ends.length === 0) return 'unknown';
  if (ends.every((end) => !end.isUp)) return 'cut';
  if (ends.length === 1) return 'unknown';
  return ends.every((end) => end.isUp) ? 'up' : 'one-way';
};
