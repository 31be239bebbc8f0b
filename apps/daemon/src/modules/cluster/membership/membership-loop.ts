/**
 * Runs one round of the membership loop: observes the cluster, plans with the pure `planMembership`, and applies at
 * most one change. A round promotes or evicts a learner, or finishes or rolls back an abandoned join. Every voter runs
 * the loop, and etcd serializes their changes.
 *
 * Members are added only by the join service, and quorum decisions are made only in `core/cluster/quorum`.
 */

import { isJoinLive, type JoinPhase, phasesPassed } from '@quorate/core/cluster/join-saga';
import {
  type Change,
  type MembershipPolicy,
  type MembershipView,
  planMembership,
  type Rejection,
} from '@quorate/core/cluster/membership-plan';
import { assertNever } from '@quorate/core/errors/assert-never';
import type { RecordEvent } from '@quorate/core/events/event';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { Stored } from '../../../platform/store/records';
import type { JoinsStore } from '../join/store';
import { type ObserveDeps, observeMembership } from './observe';

export type MembershipDeps = ObserveDeps & {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'status' | 'memberPromote' | 'memberRemove'>;
  readonly joins: Pick<JoinsStore, 'list' | 'get' | 'finish'>;
  readonly logger: Logger;
  readonly recordEvent: RecordEvent;
  readonly failpoint: Failpoint;
  readonly policy: MembershipPolicy;
  /** Rolls back a join: removes the learner and returns the token use. The join service provides this function. */
  readonly undoJoin: (join: { joinId: string; reason: string }, signal: AbortSignal) => Promise<JoinPhase>;
  /** Records this learner as a standby, with an event. */
  readonly registerStandby?: (
    standby: { readonly name: string; readonly memberId: string },
    signal: AbortSignal,
  ) => Promise<void>;
  /** Records that a new voter is a witness. The function must be idempotent. */
  readonly registerWitness?: (name: string, signal: AbortSignal) => Promise<unknown>;
  /** Signals that the members have changed, so that the cluster status is refreshed. */
  readonly onChange: () => void;
};

/** etcd immediately rejects the promotion of a learner that is not in sync. Only a dead endpoint takes longer. */
const PROMOTE_TIMEOUT_MS = 3_000;

/** Runs one round, and returns the changes that were considered but not made, with the reasons. */
export const runMembershipRound = async (deps: MembershipDeps, signal: AbortSignal): Promise<readonly Rejection[]> => {
  const { view, settled } = await observeMembership(deps, signal);
  for (const join of settled) await finishPromoted(deps, join, signal);
  return planAndApply(deps, view, signal);
};

/** Applies the planned change. If etcd reports that the learner is not in sync, plans again without that learner. */
const planAndApply = async (
  deps: MembershipDeps,
  view: MembershipView,
  signal: AbortSignal,
): Promise<readonly Rejection[]> => {
  const plan = planMembership(view, deps.policy);
  if (plan.change === null) return plan.rejected;
  const applied = await applyChange(deps, plan.change, signal);
  if (applied || plan.change.kind !== 'promote') return plan.rejected;
  const rejectedId = plan.change.memberId;
  const otherRejections = await planAndApply(
    deps,
    { ...view, learners: view.learners.filter((learner) => learner.memberId !== rejectedId) },
    signal,
  );
  return [
    {
      kind: 'promote',
      subject: rejectedId,
      reason: 'etcd reports that the learner is not in sync with the leader yet',
    },
    ...otherRejections,
  ];
};

/** Applies one change. Returns false if a promotion was rejected because the learner is not in sync. */
const applyChange = async (deps: MembershipDeps, change: Change, signal: AbortSignal): Promise<boolean> => {
  switch (change.kind) {
    case 'promote':
      return applyPromotion(deps, change, signal);
    case 'evict':
      deps.logger.warn({ memberId: change.memberId, reason: change.reason }, 'evicting a learner');
      if (change.joinId !== null) await deps.undoJoin({ joinId: change.joinId, reason: change.reason }, signal);
      // Remove the learner in any case, because an earlier, interrupted round may have already finished the record.
      await removeIfPresent(deps, change.memberId, signal);
      deps.recordEvent({
        type: 'learner.evicted',
        subject: change.memberId,
        detail: `The learner was evicted: ${change.reason}`,
      });
      deps.onChange();
      return true;
    case 'undo-join':
      await deps.undoJoin({ joinId: change.joinId, reason: change.reason }, signal);
      deps.onChange();
      return true;
    default:
      return assertNever(change);
  }
};

/**
 * Promotes a learner, or records it as a standby if it joined as one, and finishes its join. Returns false if the
 * learner is not in sync.
 */
export const applyPromotion = async (
  deps: MembershipDeps,
  change: Extract<Change, { kind: 'promote' }>,
  signal: AbortSignal,
): Promise<boolean> => {
  const storedJoin = change.joinId === null ? null : await deps.joins.get(change.joinId, { signal });
  if (storedJoin?.value.standby) {
    // etcd does not check a standby, so only the standby's own report shows that it has the data.
    if (change.lag === null || storedJoin.value.phase === 'undone') return false;
    await deps.registerStandby?.({ name: storedJoin.value.joiner.name, memberId: change.memberId }, signal);
    if (isJoinLive(storedJoin.value.phase)) await finishPromoted(deps, storedJoin, signal);
    return true;
  }
  const promoted = await deps.etcd.memberPromote(BigInt(`0x${change.memberId}`), {
    signal,
    timeoutMs: PROMOTE_TIMEOUT_MS,
  });
  if (!promoted) return false;
  deps.failpoint('admit:promote-sent');
  deps.logger.info({ memberId: change.memberId, lag: change.lag?.toString() ?? 'unknown' }, 'learner promoted');
  const join = change.joinId === null ? null : await deps.joins.get(change.joinId, { signal });
  if (join) await finishPromoted(deps, join, signal);
  deps.onChange();
  return true;
};

const removeIfPresent = async (deps: MembershipDeps, memberId: string, signal: AbortSignal): Promise<void> => {
  const members = await deps.etcd.memberList({ signal });
  if (members.some((member) => member.isLearner && member.id.toString(16) === memberId))
    await deps.etcd.memberRemove(BigInt(`0x${memberId}`), { signal });
};

/** Marks a join as promoted, which lets the next join proceed. If several voters try this, only one succeeds. */
const finishPromoted = async (deps: MembershipDeps, join: Stored<JoinRecord>, signal: AbortSignal): Promise<void> => {
  const record: JoinRecord = { ...join.value, phase: 'promoted', updatedAtMs: deps.clock.now() };
  for (const passed of phasesPassed(join.value.phase, 'catching-up')) deps.failpoint(`admit:${passed}`);
  // This comes first, because a later round repeats these steps only while the join is unfinished.
  if (record.witness) await deps.registerWitness?.(record.joiner.name, signal);
  if (!(await deps.joins.finish({ join, record }, { signal }))) return;
  deps.failpoint('admit:promoted');
  if (!record.standby)
    deps.recordEvent({
      type: 'member.promoted',
      subject: record.joiner.name,
      detail: `Member ${record.memberId ?? ''} was promoted to voter`,
    });
  deps.onChange();
};
