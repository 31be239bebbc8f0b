// Previews and performs the removal of a member. Each removal is recorded in etcd before it happens, so that another
// voter can finalize it if this replica crashes or removes itself.

import { isJoinLive, type JoinPhase } from '@quorate/core/cluster/join-saga';
import type { Member } from '@quorate/core/cluster/member';
import { previewRemoval } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import type { QuorumReport, RemovalPreview } from '@quorate/core/cluster/reports';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type BoundWork, describeBoundWork } from '@quorate/core/jobs/waits-for';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import { type FinalizeDeps, finalizeRemoval } from './finalize-removals';
import type { RemovalsStore } from './removals-store';

export type RemovalDeps = {
  readonly etcd: Pick<EtcdClient, 'memberRemove' | 'memberList'>;
  readonly removals: Pick<RemovalsStore, 'begin' | 'finish' | 'drop'>;
  readonly clock: Pick<Clock, 'sleep' | 'now'>;
  readonly logger: Logger;
  readonly composeEvent: FinalizeDeps['composeEvent'];
  /** Returns the members as the health observer currently sees them. */
  readonly members: () => readonly Member[];
  readonly undoJoin: (join: { joinId: string; reason: string }, signal: AbortSignal) => Promise<JoinPhase>;
  /** Transfers leadership away from the member `from` if it is the leader. Works on any replica. */
  readonly handOver: (request: { from: string; reason: string }, signal: AbortSignal) => Promise<unknown>;
  /**
   * Returns whether the local etcd exited because its member was removed. Called if etcd stopped without responding.
   */
  readonly wasRemoved: (signal: AbortSignal) => Promise<boolean>;
  readonly onChange: () => void;
};

/**
 * etcd allows a membership change only after all members have been connected for about 5 seconds. A longer rejection
 * has another cause.
 */
const MAX_ATTEMPTS = 8;
const RETRY_DELAY_MS = 1_000;
/** Raft drops a membership change that is proposed while another is being applied, so waiting longer does not help. */
const CHANGE_TIMEOUT_MS = 2_000;

type PreviewFacts = {
  readonly boundWork?: readonly BoundWork[];
};

/**
 * Describes the effect of removing a member on the quorum and on work that only its replica may run.
 *
 * @throws AppError `MEMBER_NOT_FOUND` if no member has this ID.
 */
export const previewMemberRemoval = (
  members: readonly Member[],
  id: string,
  { boundWork = [] }: PreviewFacts = {},
): RemovalPreview => {
  const { reasons: _, ...preview } = previewRemoval(members.map(toQuorumMember), id);
  const member = members.find((candidate) => candidate.id === id);
  if (!member) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  if (preview.verdict === 'refused') return { member, ...preview };
  const consequences = [...preview.consequences];
  const work = boundWork.find(({ replica }) => replica === member.name);
  if (work !== undefined)
    consequences.push(
      `The following work is assigned to ${member.name} and will not run until a host with that name joins: ${describeBoundWork(work)}.`,
    );
  return { member, ...preview, consequences };
};

/**
 * Removes a member. A learner's join is rolled back, and a leader first transfers leadership. `revokedCertificates` is
 * null if this replica did not finalize the removal itself.
 *
 * @throws AppError `MEMBER_NOT_FOUND`, `MEMBER_REMOVE_REFUSED` (even with `force`), `MEMBER_REMOVE_UNSAFE` (unless
 *   `force` is set), or an error from etcd.
 */
export const removeMember = async (
  deps: RemovalDeps,
  input: { id: string; force: boolean; by: string },
  signal: AbortSignal,
): Promise<{ removedId: string; before: QuorumReport; after: QuorumReport; revokedCertificates: number | null }> => {
  const preview = previewMemberRemoval(deps.members(), input.id);
  const { member, before, after } = preview;
  const data = {
    id: input.id,
    name: member.name,
    before: before.summary,
    after: after.summary,
    consequences: preview.consequences,
  };
  if (preview.verdict === 'refused')
    throw new AppError('MEMBER_REMOVE_REFUSED', {
      message: `cannot remove ${member.name}: ${preview.consequences.join(' ')}`,
      data,
    });
  if (preview.verdict === 'unsafe' && !input.force)
    throw new AppError('MEMBER_REMOVE_UNSAFE', {
      message: `removing ${member.name} is not safe: ${preview.consequences.join(' ')}`,
      data,
    });
  const stored = await deps.removals.begin(
    { v: 1, memberId: input.id, event: toRemovalEvent(preview, input.by), startedAtMs: deps.clock.now() },
    { signal },
  );
  // Do this for every voter, because the observed leader may be out of date.
  if (member.role === 'voter')
    await moveLeadershipAway(
      deps,
      { from: member.id, reason: `${member.name} is being removed by ${input.by}` },
      signal,
    );
  if (member.join && isJoinLive(member.join.phase))
    await deps.undoJoin({ joinId: member.join.joinId, reason: `removed by ${input.by}` }, signal);
  try {
    await removeWithRetry(deps, BigInt(`0x${input.id}`), signal);
  } catch (error) {
    // A removed member stops, sometimes before it has responded.
    if (member.isSelf && isAppError(error, 'ETCD_UNAVAILABLE') && (await deps.wasRemoved(signal)))
      return { removedId: input.id, before, after, revokedCertificates: null };
    // If the outcome is unknown, keep the record. The membership loop of any voter will finalize or discard it.
    if (!isOutcomeUnknown(error))
      await deps.removals
        .drop(stored, { signal })
        .catch(warnAndContinue(deps.logger, 'failed to delete the record of a failed removal', { signal }));
    throw error;
  }
  // A replica that removed itself can no longer write to etcd, so the other voters finalize the removal.
  const revokedCertificates = member.isSelf
    ? null
    : await finalizeRemoval(deps, stored, signal).catch((error: unknown) => {
        deps.logger.warn(
          { err: error, memberId: input.id },
          'failed to record the removal of a member; retrying later',
        );
        return null;
      });
  deps.onChange();
  return { removedId: input.id, before, after, revokedCertificates };
};

const toRemovalEvent = ({ member, after }: RemovalPreview, actorName: string) => ({
  type: member.role === 'learner' ? ('learner.evicted' as const) : ('member.removed' as const),
  subject: member.name || member.id,
  detail: `Removed by ${actorName}. Cluster status: ${after.summary}`,
});

/** Transfers leadership, so that the removal causes no election. The removal continues if the transfer fails. */
const moveLeadershipAway = async (
  deps: RemovalDeps,
  request: { from: string; reason: string },
  signal: AbortSignal,
): Promise<void> => {
  try {
    await deps.handOver(request, signal);
  } catch (error) {
    signal.throwIfAborted();
    deps.logger.warn(
      { err: error, memberId: request.from },
      'failed to transfer leadership before removing the member',
    );
  }
};

const isOutcomeUnknown = (error: unknown): boolean =>
  isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'CANCELLED');

/**
 * Removes the member, and retries while etcd is not ready for a change. The member may already be gone, because the
 * rollback of a join removes its learner.
 */
const removeWithRetry = async (deps: RemovalDeps, id: bigint, signal: AbortSignal): Promise<void> => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      const members = await deps.etcd.memberList({ signal });
      if (members.some((member) => member.id === id))
        await deps.etcd.memberRemove(id, { signal, timeoutMs: CHANGE_TIMEOUT_MS });
      return;
    } catch (error) {
      const isRetryable = isAppError(error, 'MEMBERSHIP_NOT_STABLE') || isAppError(error, 'TIMEOUT');
      if (!isRetryable || attempt === MAX_ATTEMPTS) throw error;
      await deps.clock.sleep(RETRY_DELAY_MS, signal);
    }
  }
};
