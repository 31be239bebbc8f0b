/**
 * Remembers the latest time in which this replica had no leader, also across a restart. An idle cluster writes nothing
 * to etcd, so the time of the last contact with a leader is stored in a file.
 */
import { uptime } from 'node:os';
import { join } from 'node:path';
import type { LeaderGap } from '@quorate/core/cluster/leader-gap';
import { votesNeeded } from '@quorate/core/cluster/quorum';
import { type Downtime, findDowntime, type GapReport } from '@quorate/core/incidents/downtime';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import type { ClusterFacts } from './cluster-facts';
import type { CachedMember } from './member-cache';

// @stored data/leader-seen.json
export const LeaderSeenSchema = z.object({ v: z.literal(1), atMs: z.number() });

/** The observer polls at least every two seconds, and a poll can wait for a second. */
const MIN_GAP_MS = 3_500;
const SAVE_EVERY_MS = 5_000;
/** After a gap, the reports of the other voters are awaited for this long. */
const REPORTS_WITHIN_MS = 5_000;

const leaderSeenFile = (dataDir: string): string => join(dataDir, 'leader-seen.json');

/** The times are monotonic. */
type Gap = { readonly sinceMs: number; readonly untilMs: number; readonly state: LeaderGap['state'] };
type Deps = {
  readonly dataDir: string;
  readonly clock: Pick<Clock, 'monotonic' | 'now'>;
  readonly externalFacts: () => Pick<ClusterFacts, 'self'>;
};
type Contacts = Pick<ClusterFacts, 'peerErrors' | 'peerReports'> & { readonly isResponding: (id: string) => boolean };

export const createLeaderGaps = (deps: Deps, contacts: Contacts, getMembers: () => readonly CachedMember[]) => {
  const { dataDir, clock } = deps;
  const listVoters = () => getMembers().filter(({ role }) => role === 'voter');
  const isSelf = ({ id }: CachedMember): boolean => id === deps.externalFacts().self.memberId;
  const isRunning = (it: CachedMember) => isSelf(it) || contacts.isResponding(it.id) || contacts.peerErrors.has(it.id);
  const isAlone = (): boolean => listVoters().filter(isRunning).length < votesNeeded(listVoters().length);
  const startedAtMs = clock.monotonic();
  let seenAtMs: number | null = null;
  let latest: Gap | null = null;
  let polls = { total: 0, alone: 0 };
  let savedAtMs = Number.NEGATIVE_INFINITY;
  let isSaving = false;
  let isLoaded = false;

  const load = async (): Promise<void> => {
    isLoaded = true;
    const text = await readFileIfExists(leaderSeenFile(dataDir));
    if (text !== null) seenAtMs = clock.monotonic() - (clock.now() - LeaderSeenSchema.parse(JSON.parse(text)).atMs);
  };
  /** A hung or full disk must not delay the observer, and has its own health check. */
  const save = (): void => {
    if (isSaving || clock.monotonic() - savedAtMs < SAVE_EVERY_MS) return;
    isSaving = true;
    savedAtMs = clock.monotonic();
    void writeFileAtomic(leaderSeenFile(dataDir), `${JSON.stringify({ v: 1, atMs: Math.round(clock.now()) })}\n`)
      .catch(() => undefined)
      .finally(() => (isSaving = false));
  };
  const findCurrentGap = (): Gap | null => {
    const untilMs = clock.monotonic();
    if (seenAtMs === null || untilMs - seenAtMs < MIN_GAP_MS) return null;
    const getState = (sinceMs: number): Gap['state'] => {
      if (sinceMs < startedAtMs) return 1_000 * uptime() < untilMs - sinceMs ? 'off' : 'stopped';
      if (polls.total * MIN_GAP_MS < (untilMs - sinceMs) / 2) return 'stopped';
      return 2 * polls.alone > polls.total ? 'alone' : 'leaderless';
    };
    return { sinceMs: seenAtMs, untilMs, state: getState(seenAtMs) };
  };
  const report = (): LeaderGap | null => {
    const gap = findCurrentGap() ?? latest;
    const nowMs = clock.monotonic();
    return gap && { startedAgoMs: nowMs - gap.sinceMs, endedAgoMs: nowMs - gap.untilMs, state: gap.state };
  };

  return {
    /** Call this after each poll of the local etcd. */
    note: async (hasLeader: boolean): Promise<void> => {
      if (!isLoaded) await load().catch(() => undefined);
      polls = { total: polls.total + 1, alone: polls.alone + Number(!hasLeader && isAlone()) };
      if (!hasLeader) return;
      latest = findCurrentGap() ?? latest;
      seenAtMs = clock.monotonic();
      polls = { total: 0, alone: 0 };
      save();
    },
    report,
    /**
     * Returns the part of this replica's latest gap in which no other voter had a leader either, or null if there is
     * none. Returns undefined until that is known.
     */
    findDowntime: (): Downtime | null | undefined => {
      const gap = report();
      if (gap === null) return null;
      if (findCurrentGap() !== null) return undefined;
      const atMs = clock.now();
      const reports = listVoters().flatMap((voter): GapReport[] => {
        if (isSelf(voter)) return [{ name: voter.name, atMs, gap }];
        const other = contacts.peerReports.get(voter.id);
        if (other?.status.leaderGap === undefined || other.atMs < atMs - gap.endedAgoMs) return [];
        return [{ name: voter.name, atMs: other.atMs, gap: other.status.leaderGap }];
      });
      const downtime = findDowntime(reports, listVoters().length);
      return downtime === undefined && gap.endedAgoMs > REPORTS_WITHIN_MS ? null : downtime;
    },
  };
};
