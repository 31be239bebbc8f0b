/**
 * Decides whether the leader should transfer leadership automatically, and why. Only the leader calls the planner.
 *
 * Raft never replaces a leader that is slow but alive, because the leader still sends heartbeats while every write
 * waits for its disk. So the leader compares its latency with that of the other voters. It transfers leadership only to
 * a voter that is clearly faster, because a new leader does not help if all voters are slow.
 */
import type { Duties } from './duties';
import type { Member } from './member';
import { chooseSuccessor, leadershipRank } from './member-actions';

/**
 * A member's latency. `fsyncMs` is the mean of etcd's recent log writes. `responseMs` is the response time of a request
 * that needs neither the disk nor another member.
 */
export type Latency = { readonly fsyncMs: number; readonly responseMs: number };

/** What the leader knows when it decides whether to transfer leadership. */
export type LeaderView = {
  readonly nowMs: number;
  readonly self: Member;
  readonly members: readonly Member[];
  readonly duties: Pick<Duties, 'slow'>;
  /**
   * How long the preferred leader has been healthy while this replica was the leader. Zero if the preferred leader is
   * unhealthy or another operation is restarting replicas.
   */
  readonly preferredSteadyMs: number;
  /** The names of the replicas whose management link to another replica is faulty. */
  readonly poorlyLinked: readonly string[];
  /** The leader's own latest consecutive slow samples, oldest first. */
  readonly localLatencies: readonly Latency[];
  /** The latency of the other voters that reported one, by member ID. */
  readonly peerLatencies: ReadonlyMap<string, Latency>;
};

/** A planned transfer. If `to` is null, the best successor is chosen at the time of the transfer. */
export type LeadershipTransferPlan = { readonly to: string | null; readonly reason: string; readonly wasSlow: boolean };

/**
 * How long the preferred leader must be healthy before it regains leadership. A replica that just recovered may fail
 * again, and a stopping replica still appears reachable for three seconds after it has given up leadership.
 */
export const PREFERRED_STEADY_MS = 10_000;
/** The number of consecutive slow samples that trigger a transfer. A single sample may be a brief spike. */
export const SLOW_SAMPLES_REQUIRED = 3;
/** How many times faster than the leader a successor must be. */
const MIN_SPEEDUP = 5;
/** The minimum time between transfers caused by slowness, because the load of leading may itself make a leader slow. */
export const COOL_DOWN_MS = 60_000;
/** How long a slow member is excluded from automatic transfers to it, even if it is the preferred leader. */
export const SLOW_REMEMBERED_MS = 600_000;

/** Returns true if either latency reaches `limitMs`, which is the setting `membership.slow_leader`. */
export const isSlow = ({ fsyncMs, responseMs }: Latency, limitMs: number): boolean =>
  Math.max(fsyncMs, responseMs) >= limitMs;

/**
 * Returns the transfer to perform, or null if the leader should stay. A leader steps down if it is a witness or in
 * maintenance mode, if it has a faulty link, if it is slow, or if the preferred leader is available.
 */
export const planLeadershipTransfer = (view: LeaderView): LeadershipTransferPlan | null => {
  const wellLinked = { ...view, members: view.members.filter(({ name }) => !view.poorlyLinked.includes(name)) };
  return (
    transferIfWitnessOrMaintenance(view) ??
    transferIfPoorlyLinked(wellLinked) ??
    transferIfSlow(wellLinked) ??
    transferToPreferred(wellLinked)
  );
};

/** A member that does not reach the leader cannot serve requests, even if it reaches all other members. */
const transferIfPoorlyLinked = ({ self, members, poorlyLinked }: LeaderView): LeadershipTransferPlan | null => {
  const successor = chooseSuccessor(members);
  if (!poorlyLinked.includes(self.name) || successor === null || leadershipRank(successor) > 0) return null;
  return { to: successor.id, reason: `${self.name} has a faulty network link`, wasSlow: false };
};

const transferIfWitnessOrMaintenance = ({ self, members }: LeaderView): LeadershipTransferPlan | null => {
  const successor = chooseSuccessor(members);
  if (successor === null || leadershipRank(self) <= Math.max(0, leadershipRank(successor))) return null;
  return {
    to: null,
    reason: self.leadership === 'never' ? `${self.name} is a witness` : `${self.name} is in maintenance mode`,
    wasSlow: false,
  };
};

const transferIfSlow = (view: LeaderView): LeadershipTransferPlan | null => {
  const { self, members, duties, nowMs, localLatencies, peerLatencies } = view;
  if (localLatencies.length < SLOW_SAMPLES_REQUIRED || duties.slow.some(({ atMs }) => nowMs - atMs < COOL_DOWN_MS))
    return null;
  const ownMs = Math.min(...localLatencies.map(worstLatencyMs));
  const fasterMembers = members.filter((member) => {
    const latency = peerLatencies.get(member.id);
    return (
      latency !== undefined &&
      worstLatencyMs(latency) * MIN_SPEEDUP <= ownMs &&
      leadershipRank(member) <= 0 &&
      !wasSlow(view, member)
    );
  });
  const successor = chooseSuccessor(fasterMembers);
  const leaderLatency = localLatencies.at(-1);
  const successorLatency = peerLatencies.get(successor?.id ?? '');
  if (successor === null || leaderLatency === undefined || successorLatency === undefined) return null;
  const times = `fsync latency ${formatMs(leaderLatency.fsyncMs)} and etcd latency ${formatMs(leaderLatency.responseMs)}`;
  return {
    to: successor.id,
    reason: `${self.name} is slow: ${times}, compared with ${formatMs(successorLatency.fsyncMs)} and ${formatMs(successorLatency.responseMs)} on ${successor.name}`,
    wasSlow: true,
  };
};

const transferToPreferred = (view: LeaderView): LeadershipTransferPlan | null => {
  const preferred = view.members.find(
    (member) => leadershipRank(member) < 0 && member.role === 'voter' && member.phase === 'ready' && !member.isLeader,
  );
  if (preferred === undefined || view.preferredSteadyMs < PREFERRED_STEADY_MS || wasSlow(view, preferred)) return null;
  return { to: preferred.id, reason: `${preferred.name} is the preferred leader`, wasSlow: false };
};

const wasSlow = ({ duties, nowMs }: LeaderView, { name }: Member): boolean =>
  duties.slow.some((entry) => entry.name === name && nowMs - entry.atMs < SLOW_REMEMBERED_MS);
const worstLatencyMs = ({ fsyncMs, responseMs }: Latency): number => Math.max(fsyncMs, responseMs);
const formatMs = (durationMs: number): string =>
  `${durationMs < 10 ? durationMs.toFixed(1) : Math.round(durationMs)} ms`;
