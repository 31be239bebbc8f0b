/**
 * The rules for hosts that join at the same time.
 *
 * etcd adds a member only after all voters have been connected for five seconds, but learners are exempt. So the
 * promotion of a running learner is delayed until the next host has also been added as a learner. See
 * apps/daemon/src/modules/cluster/join/DESIGN.md.
 */

import { isJoinLive } from '../cluster/join-saga';
import type { Member } from '../cluster/member';
import { findStandbyVersionBlocker } from '../cluster/standby';
import type { JoinRecord } from './join-record';
import type { Joiner } from './wire';

export type ConcurrentJoinView = {
  readonly nowMs: number;
  /** The IDs of all members in etcd's member list. */
  readonly memberIds: readonly string[];
  /** The last known status of the members. */
  readonly seen: readonly Pick<Member, 'id' | 'name' | 'etcdVersion'>[];
  readonly joins: readonly JoinRecord[];
};

/** How long after its admission a learner may wait for other hosts, and other hosts may be admitted alongside it. */
const CONCURRENT_WINDOW_MS = 10_000;
/**
 * A learner does not wait for a host that has been silent for this long. The gap between the requests of a host's join
 * command and those of its daemon is one or two seconds.
 */
const JOINER_SILENCE_MS = 3_000;
/**
 * How long a learner's progress report counts as fresh. Reports arrive every 150 ms, and each triggers a planning
 * round.
 */
const REPORT_FRESH_MS = 500;

/**
 * Returns true if all members and the joiner are known to support several learners. Each etcd member decides
 * independently, so a member that rejected the second learner would have a different member list than the others.
 */
export const supportsMultipleLearners = ({ memberIds, seen, joins }: ConcurrentJoinView, joiner: Joiner): boolean => {
  const knownMembers = memberIds.flatMap((id) => {
    const join = joins.find(({ memberId, phase }) => memberId === id && isJoinLive(phase));
    return (
      seen.find((member) => member.id === id && member.etcdVersion !== null) ??
      (join ? toReportedVersion(join.joiner) : [])
    );
  });
  return (
    knownMembers.length === memberIds.length && allSupportMultipleLearners([...knownMembers, toReportedVersion(joiner)])
  );
};

const toReportedVersion = ({ name, versions }: Joiner) => ({ name, etcdVersion: versions.etcd });

const allSupportMultipleLearners = (replicas: Parameters<typeof findStandbyVersionBlocker>[0]): boolean =>
  findStandbyVersionBlocker(replicas) === null;

/**
 * Returns true if the next host may be admitted before this join finishes: its etcd is running, and it was admitted
 * recently.
 */
export const allowsConcurrentJoin = (join: JoinRecord, nowMs: number): boolean =>
  join.phase === 'catching-up' && msSinceAdmission(join, nowMs) < CONCURRENT_WINDOW_MS;

/**
 * Returns the reason why concurrent joins delay this learner's promotion, or null if they do not.
 *
 * A learner may fail while it waits, and would still count as reachable for ten more seconds. During that time, it is
 * promoted only after a fresh report.
 *
 * @param servedAtMs - When the learner last reported to this replica that its etcd responds, or null if it never has.
 */
export const findPromotionDelay = (
  view: ConcurrentJoinView,
  join: JoinRecord,
  servedAtMs: number | null,
): string | null => {
  const { nowMs } = view;
  const ageMs = msSinceAdmission(join, nowMs);
  if (ageMs >= 2 * CONCURRENT_WINDOW_MS) return null;
  // Use the versions that the two joiners reported, which do not change. The learner may have waited even if some
  // member's version is unknown at this moment.
  const concurrentJoins = view.joins.filter(
    (other) =>
      other.id !== join.id &&
      nowMs - other.updatedAtMs <= ageMs + JOINER_SILENCE_MS &&
      allSupportMultipleLearners([toReportedVersion(join.joiner), toReportedVersion(other.joiner)]),
  );
  if (concurrentJoins.length === 0) return null;
  const next = concurrentJoins.find(
    ({ phase, updatedAtMs, joiner }) =>
      phase === 'checked' && nowMs - updatedAtMs <= JOINER_SILENCE_MS && supportsMultipleLearners(view, joiner),
  );
  if (next !== undefined && ageMs < CONCURRENT_WINDOW_MS)
    return `${next.joiner.name} must be added before this learner is promoted, because etcd rejects new members for 5 seconds after a promotion`;
  const sinceMs = Math.max(nowMs - REPORT_FRESH_MS, ...concurrentJoins.map(({ updatedAtMs }) => updatedAtMs));
  return servedAtMs !== null && servedAtMs >= sinceMs
    ? null
    : 'the learner joined together with other replicas and has not recently confirmed that its etcd is responding';
};

const msSinceAdmission = ({ admittedAtMs }: JoinRecord, nowMs: number): number =>
  admittedAtMs === null ? Number.POSITIVE_INFINITY : nowMs - admittedAtMs;
