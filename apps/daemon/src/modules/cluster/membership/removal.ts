import type { QuorumReport, RemovalPreview } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { previewRemoval } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type BoundWork, describeBoundWork } from '@quorate/core/jobs/waits-for';
import { isJoinLive, type JoinPhase } from '@quorate/core/join/saga';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { RemovalsStore } from './removals-store';
import { type SettleDeps, tellRemoval } from './settle-removals';

export type RemovalDeps = {
  readonly etcd: Pick<EtcdClient, 'memberRemove' | 'memberList'>;
  readonly removals: Pick<RemovalsStore, 'begin' | 'finish' | 'drop'>;
  readonly clock: Pick<Clock, 'sleep' | 'now'>;
  readonly logger: Logger;
  readonly composeEvent: SettleDeps['composeEvent'];
  /** Members as the health observer sees them now. */
  readonly members: () => readonly Member[];
  readonly undoJoin: (join: { joinId: string; reason: string }, signal: AbortSignal) => Promise<JoinPhase>;
  /** Leadership leaves this member, if it leads; asked of whichever replica. */
  readonly handOver: (wish: { from: string; reason: string }, signal: AbortSignal) => Promise<unknown>;
  /** Of a replica whose own etcd stopped instead of answering: whether that is because its member was removed. */
  readonly wasRemoved: (signal: AbortSignal) => Promise<boolean>;
  readonly onChange: () => void;
};

/** etcd wants every member connected for about 5 s before it allows the next change; longer than that is another reason. */
const SETTLE_TRIES = 8;
const SETTLE_PAUSE_MS = 1_000;
/** raft drops a change that is proposed while another one is being applied: an answer that does not come soon never comes. */
const CHANGE_TIMEOUT_MS = 2_000;

/** What removing the member would leave, work that only it may do among it; nothing is changed. Throws MEMBER_NOT_FOUND. */
export const previewMemberRemoval = (
  members: readonly Member[],
  id: string,
  boundWork: readonly BoundWork[] = [],
): RemovalPreview => {
  const { reasons: _, ...preview } = previewRemoval(members.map(toQuorumMember), id);
  const member = members.find((candidate) => candidate.id === id);
  if (!member) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  const work = boundWork.find(({ replica }) => replica === member.name);
  if (work === undefined || preview.verdict === 'refused') return { member, ...preview };
  const orphaned = `The following work is assigned to ${member.name} and will not run until a replica with that name joins: ${describeBoundWork(work)}.`;
  return { member, ...preview, consequences: [...preview.consequences, orphaned] };
};

/**
 * Removes a member. A learner's join is undone with it; a leader hands over first. Throws MEMBER_NOT_FOUND, MEMBER_REMOVE_REFUSED (never),
 * MEMBER_REMOVE_UNSAFE (only with force), and what etcd refuses with.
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
    { v: 1, memberId: input.id, event: eventOf(preview, input.by), begunAtMs: deps.clock.now() },
    { signal },
  );
  // Whether it leads right now is known better by etcd than by the picture above.
  if (member.role === 'voter')
    await moveLeadershipAway(
      deps,
      { from: member.id, reason: `${member.name} is being removed by ${input.by}` },
      signal,
    );
  if (member.join && isJoinLive(member.join.phase))
    await deps.undoJoin({ joinId: member.join.joinId, reason: `removed by ${input.by}` }, signal);
  try {
    await removeSettled(deps, BigInt(`0x${input.id}`), signal);
  } catch (error) {
    // A member that is removed stops, at times before it has answered.
    if (member.isSelf && isAppError(error, 'ETCD_UNAVAILABLE') && (await deps.wasRemoved(signal)))
      return { removedId: input.id, before, after, revokedCertificates: null };
    // Where the answer is not known the row stays: the membership loop of any voter sees what became of the member.
    if (!isUnknown(error)) await deps.removals.drop(stored, { signal }).catch(() => undefined);
    throw error;
  }
  // A replica that removed itself has no etcd any more to tell it with: the others do.
  const revokedCertificates = member.isSelf
    ? null
    : await tellRemoval(deps, stored, signal).catch((error: unknown) => {
        deps.logger.warn(
          { err: error, memberId: input.id },
          'failed to record the removal of a member; retrying later',
        );
        return null;
      });
  deps.onChange();
  return { removedId: input.id, before, after, revokedCertificates };
};

const eventOf = ({ member, after }: RemovalPreview, by: string) => ({
  type: member.role === 'learner' ? ('learner.evicted' as const) : ('member.removed' as const),
  subject: member.name || member.id,
  detail: `Removed by ${by}. Cluster status: ${after.summary}`,
});

/** So that the removal costs no election. A leader that cannot be moved is removed all the same. */
const moveLeadershipAway = async (
  deps: RemovalDeps,
  wish: { from: string; reason: string },
  signal: AbortSignal,
): Promise<void> => {
  try {
    await deps.handOver(wish, signal);
  } catch (error) {
    signal.throwIfAborted();
    deps.logger.warn({ err: error, memberId: wish.from }, 'failed to transfer leadership before removing the member');
  }
};

const isUnknown = (error: unknown): boolean =>
  isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'CANCELLED');

/** Removes the member, waiting while etcd settles; a member that is gone already is no error (an undone join took it along). */
const removeSettled = async (deps: RemovalDeps, id: bigint, signal: AbortSignal): Promise<void> => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      const members = await deps.etcd.memberList({ signal });
      if (members.some((member) => member.id === id))
        await deps.etcd.memberRemove(id, { signal, timeoutMs: CHANGE_TIMEOUT_MS });
      return;
    } catch (error) {
      const isWorthAnother = isAppError(error, 'MEMBERSHIP_NOT_STABLE') || isAppError(error, 'TIMEOUT');
      if (!isWorthAnother || attempt === SETTLE_TRIES) throw error;
      await deps.clock.sleep(SETTLE_PAUSE_MS, signal);
    }
  }
};
