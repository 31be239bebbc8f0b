/**
 * Decides the next membership change: promote a learner, evict a learner, or roll back a join that has no learner. The
 * daemon's membership loop calls the planner and applies at most one change per round. The plan also lists each
 * rejected change with a reason, so that an operator can see why a learner is not a voter yet.
 *
 * A promotion must pass three checks:
 * - etcd's own check is a ratio. `isLearnerReady` in server/etcdserver/server.go rejects a promotion until the
 *   learner's match index is 0.9 (`readyPercentThreshold`) of the leader's.
 * - On a long log, that ratio allows a lag of millions of entries, so Quorate adds the absolute limit `maxLagEntries`.
 *   The learner's index may still be unknown, because its etcd opens the client port late. In that case etcd's check is
 *   enough only if a tenth of the leader's index is within the limit.
 * - The learner must be reachable. Neither lag check detects a learner that caught up and then failed. Promoting such a
 *   learner would increase the quorum without adding a vote, which would stop a single-voter cluster.
 */
import type { JoinPhase } from './join-saga';
import type { MemberRole } from './member';

export type PlannedMember = {
  readonly id: string;
  readonly name: string;
  readonly role: MemberRole;
  /** Whether the planning replica can reach the member. For a learner, a report from its daemon also counts. */
  readonly up: boolean;
};

export type PlannedLearner = {
  readonly memberId: string;
  readonly peerUrl: string;
  /** The join that added the learner. Null if the learner was added in another way or the join record is gone. */
  readonly joinId: string | null;
  /** The phase of that join, or null if there is no join. */
  readonly phase: JoinPhase | null;
  /** The Raft applied index, or null if it has not been read yet. */
  readonly appliedIndex: bigint | null;
  /** True if `appliedIndex` came from a log instead of a status response. The real lag may then be smaller. */
  readonly appliedIndexIsLowerBound: boolean;
  readonly addedAtMs: number;
  /** When `appliedIndex` last increased, or `addedAtMs` if it never has. */
  readonly progressedAtMs: number;
  /** The reason why the promotion is delayed for hosts that join at the same time (see `join/concurrent-joins.ts`). */
  readonly delayReason?: string | null;
};

/** A join that has used its token, but whose learner is not in the member list. */
export type OrphanedJoin = { readonly joinId: string; readonly admittedAtMs: number; readonly memberId: string | null };

/** The observed cluster state from which the planner decides. */
export type MembershipView = {
  /** The current time in Unix milliseconds, on the same scale as the timestamps of learners and joins. */
  readonly nowMs: number;
  readonly hasLeader: boolean;
  readonly leaderAppliedIndex: bigint | null;
  readonly members: readonly PlannedMember[];
  readonly learners: readonly PlannedLearner[];
  readonly orphanedJoins: readonly OrphanedJoin[];
};

export type MembershipPolicy = {
  /** The setting `membership.promote_max_lag`. */
  readonly maxLagEntries: number;
  /** The setting `membership.evict_after`. */
  readonly evictAfterMs: number;
};

export type Change =
  /** `lag` is null if the learner's index is unknown. */
  | { readonly kind: 'promote'; readonly memberId: string; readonly joinId: string | null; readonly lag: bigint | null }
  | { readonly kind: 'evict'; readonly memberId: string; readonly joinId: string | null; readonly reason: string }
  | { readonly kind: 'undo-join'; readonly joinId: string; readonly reason: string };

/** A change that the planner considered but did not choose. */
export type Rejection = {
  readonly kind: Change['kind'];
  /** The member ID, or the join ID for `undo-join`. */
  readonly subject: string;
  readonly reason: string;
};

export type MembershipPlan = { readonly change: Change | null; readonly rejected: readonly Rejection[] };

/**
 * How long an admitted join may have no learner before it is rolled back. Adding the learner normally takes a second or
 * two, or a few more if etcd requires retries.
 */
export const ORPHAN_AFTER_MS = 60_000;
/**
 * A learner that was added or made progress this recently counts as reachable, even if its status has not been read.
 */
export const LEARNER_CONTACT_MS = 10_000;

/**
 * Checks whether one specific learner can be promoted now. Applies the same checks as `planMembership`, but ignores
 * other pending changes.
 */
export const planPromotion = (
  view: MembershipView,
  policy: MembershipPolicy,
  memberId: string,
): { ok: true; change: Extract<Change, { kind: 'promote' }> } | { ok: false; reason: string } => {
  const learner = view.learners.find((candidate) => candidate.memberId === memberId);
  if (!learner) return { ok: false, reason: 'the member is not a learner of this cluster' };
  if (!view.hasLeader) return { ok: false, reason: 'the cluster has no leader to commit the change' };
  const verdict = evaluatePromotion(learner, view, policy);
  if (!verdict.ok) return { ok: false, reason: verdict.rejection.reason };
  return verdict.change.kind === 'promote'
    ? { ok: true, change: verdict.change }
    : { ok: false, reason: 'another membership change must be applied first' };
};

type Verdict = { readonly ok: true; readonly change: Change } | { readonly ok: false; readonly rejection: Rejection };

/**
 * Returns the single change to apply now, if any, and the reason why each other change was not chosen.
 *
 * Promotions take priority over evictions, and evictions over join rollbacks. If etcd rejects a planned promotion ("not
 * in sync"), the caller should plan again without that learner, so that the learner delays no other change.
 */
export const planMembership = (view: MembershipView, policy: MembershipPolicy): MembershipPlan => {
  const verdicts = [
    ...sortByLag(view).map((learner) => evaluatePromotion(learner, view, policy)),
    ...view.learners.map((learner) => evaluateEviction(learner, view, policy)),
    ...view.orphanedJoins.map((orphan) => evaluateRollback(orphan, view)),
  ];
  const possible = verdicts.flatMap((verdict) => (verdict.ok ? [verdict.change] : []));
  const rejected = verdicts.flatMap((verdict) => (verdict.ok ? [] : [verdict.rejection]));
  // Every change requires a write. Without a leader no write is possible, and the observed state may be stale.
  const change = view.hasLeader ? (possible[0] ?? null) : null;
  const reason = view.hasLeader
    ? 'membership changes are applied one at a time, and another change must be applied first'
    : 'the cluster has no leader to commit the change';
  const postponed = possible
    .filter((other) => other !== change)
    .map((other) => ({ kind: other.kind, subject: getSubject(other), reason }));
  return { change, rejected: [...postponed, ...rejected] };
};

const evaluatePromotion = (learner: PlannedLearner, view: MembershipView, policy: MembershipPolicy): Verdict => {
  const reject = (reason: string): Verdict => ({
    ok: false,
    rejection: { kind: 'promote', subject: learner.memberId, reason },
  });
  if (learner.phase === 'undone') return reject('the join was rolled back');
  if (!isReachable(learner, view))
    return reject('the replica is unreachable, and promoting it would put quorum at risk');
  const lagCheck = evaluateLag(learner, view, policy);
  if (!lagCheck.ok) return reject(lagCheck.reason);
  if (learner.delayReason) return reject(learner.delayReason);
  return {
    ok: true,
    change: { kind: 'promote', memberId: learner.memberId, joinId: learner.joinId, lag: lagCheck.lag },
  };
};

type LagCheck = { readonly ok: true; readonly lag: bigint | null } | { readonly ok: false; readonly reason: string };

const evaluateLag = (
  learner: PlannedLearner,
  view: MembershipView,
  { maxLagEntries, evictAfterMs }: MembershipPolicy,
): LagCheck => {
  const leaderIndex = view.leaderAppliedIndex;
  if (leaderIndex === null) return { ok: false, reason: "the leader's applied index is unknown" };
  const lag = computeLag(learner, leaderIndex);
  if (lag !== null && lag <= BigInt(maxLagEntries)) return { ok: true, lag };
  if (lag !== null && !learner.appliedIndexIsLowerBound)
    return { ok: false, reason: `the learner is ${lag} log entries behind the leader (the limit is ${maxLagEntries})` };
  // If the index stays unknown for this long, the learner's etcd has failed to start.
  const idleMs = msSinceProgress(learner, view);
  if (idleMs >= evictAfterMs)
    return {
      ok: false,
      reason: `the learner's applied index is unknown, and it has made no progress for ${formatSeconds(idleMs)}`,
    };
  const lagAllowedByEtcd = leaderIndex / 10n;
  if (lagAllowedByEtcd <= BigInt(maxLagEntries)) return { ok: true, lag: null };
  const reason = `the learner's applied index is unknown, and etcd's own check would allow a lag of ${lagAllowedByEtcd} log entries (the limit is ${maxLagEntries})`;
  return { ok: false, reason };
};

const evaluateEviction = (learner: PlannedLearner, view: MembershipView, policy: MembershipPolicy): Verdict => {
  const { memberId, joinId } = learner;
  const reject = (reason: string): Verdict => ({ ok: false, rejection: { kind: 'evict', subject: memberId, reason } });
  const evict = (reason: string): Verdict => ({ ok: true, change: { kind: 'evict', memberId, joinId, reason } });
  if (learner.phase === 'undone') return evict('the join was rolled back, but the learner was not removed');
  const idleMs = msSinceProgress(learner, view);
  if (idleMs < policy.evictAfterMs)
    return reject(
      `the learner last made progress ${formatSeconds(idleMs)} ago and will be evicted only after ${formatSeconds(policy.evictAfterMs)} without progress`,
    );
  // In an idle cluster, a learner that has caught up has no entries to apply, so it is not stalled.
  if (isUp(learner, view) && evaluateLag(learner, view, policy).ok)
    return reject('the learner is reachable, has caught up and is waiting for promotion');
  return evict(
    `no progress for ${formatSeconds(idleMs)} (limit ${formatSeconds(policy.evictAfterMs)}), ${isUp(learner, view) ? 'although the learner is reachable' : 'and the learner is unreachable'}`,
  );
};

const evaluateRollback = (orphan: OrphanedJoin, view: MembershipView): Verdict => {
  const reject = (reason: string): Verdict => ({
    ok: false,
    rejection: { kind: 'undo-join', subject: orphan.joinId, reason },
  });
  const member = view.members.find(({ id }) => id === orphan.memberId);
  if (member) return reject(`member ${member.id} of this join is in the cluster as a ${member.role}`);
  const ageMs = Math.max(0, view.nowMs - orphan.admittedAtMs);
  if (ageMs <= ORPHAN_AFTER_MS)
    return reject(`the join was accepted ${formatSeconds(ageMs)} ago, so its learner may still be added`);
  const reason =
    orphan.memberId === null
      ? `the join was accepted ${formatSeconds(ageMs)} ago, but its learner was never added`
      : `the join was accepted ${formatSeconds(ageMs)} ago, and its learner ${orphan.memberId} is no longer a member`;
  return { ok: true, change: { kind: 'undo-join', joinId: orphan.joinId, reason } };
};

/**
 * Sorts learners by ascending lag, with unknown lag last. Ties are broken by ID, so that all replicas plan the same.
 */
const sortByLag = (view: MembershipView): PlannedLearner[] =>
  [...view.learners].sort((a, b) => {
    const indexA = a.appliedIndex ?? -1n;
    const indexB = b.appliedIndex ?? -1n;
    if (indexA !== indexB) return indexA > indexB ? -1 : 1;
    return a.memberId < b.memberId ? -1 : 1;
  });

const computeLag = (learner: PlannedLearner, leaderIndex: bigint): bigint | null => {
  if (learner.appliedIndex === null) return null;
  // The learner's index may have been read later than the leader's.
  return learner.appliedIndex > leaderIndex ? 0n : leaderIndex - learner.appliedIndex;
};

const isUp = (learner: PlannedLearner, view: MembershipView): boolean =>
  view.members.some(({ id, up }) => id === learner.memberId && up);
const isReachable = (learner: PlannedLearner, view: MembershipView): boolean =>
  isUp(learner, view) || msSinceProgress(learner, view) <= LEARNER_CONTACT_MS;
/**
 * Returns the time since the learner's last progress. Timestamps come from different clocks, so a future timestamp
 * counts as now.
 */
const msSinceProgress = (learner: PlannedLearner, view: MembershipView): number =>
  Math.max(0, view.nowMs - Math.max(learner.addedAtMs, learner.progressedAtMs));
const getSubject = (change: Change): string => (change.kind === 'undo-join' ? change.joinId : change.memberId);
const formatSeconds = (ms: number): string => `${Math.round(ms / 1000)} s`;
