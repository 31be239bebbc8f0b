/**
 * Rolls back a join on the cluster. This happens when the joining host aborts, when the membership loop evicts a
 * learner or finds an abandoned join, and when an operator removes a learner.
 */

import type { JoinPhase } from '@quorate/core/cluster/join-saga';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { JoinsStore } from './store';
import type { JoinTokensStore } from './tokens-store';

export type UndoDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberRemove'>;
  readonly joins: JoinsStore;
  readonly tokens: JoinTokensStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly recordEvent: RecordEvent;
};

/** Raft drops a membership change that is proposed while another is being applied, so waiting longer does not help. */
export const CHANGE_TIMEOUT_MS = 2_000;

/**
 * Rolls back a join: removes the learner, and then returns the token use and marks the record as `undone`. Because of
 * this order, the record is still live after a crash in between, and the membership loop completes the rollback. The
 * function is idempotent.
 *
 * @returns The final phase of the join: `undone`, or `promoted` if the join had already succeeded.
 * @throws AppError `CONFLICT` if the member is already a voter.
 */
export const undoJoin = async (
  deps: UndoDeps,
  { joinId, reason }: { joinId: string; reason: string },
  signal: AbortSignal,
): Promise<JoinPhase> => {
  for (;;) {
    const stored = await deps.joins.get(joinId, { signal });
    if (!stored) return 'undone';
    const record = stored.value;
    if (record.phase === 'promoted' || record.phase === 'undone') return record.phase;
    const member = (await deps.etcd.memberList({ signal })).find((candidate) => belongsToJoin(record, candidate));
    if (member && !member.isLearner)
      throw new AppError('CONFLICT', {
        message: `the join cannot be rolled back, because ${record.joiner.name} is already a voter; remove the member instead`,
      });
    if (member) await deps.etcd.memberRemove(member.id, { signal, timeoutMs: CHANGE_TIMEOUT_MS });
    const token = await deps.tokens.get(record.tokenId, { signal });
    const updatedToken = token && { ...token.value, uses: token.value.uses.filter((use) => use.joinId !== joinId) };
    const undone: JoinRecord = { ...record, phase: 'undone', undoneReason: reason, updatedAtMs: deps.clock.now() };
    const finished = await deps.joins.finish(
      { join: stored, record: undone, token: token && updatedToken ? { stored: token, updatedToken } : undefined },
      { signal },
    );
    if (!finished) continue;
    // A join that was never admitted was only a preflight check or a rejected attempt, and needs no event.
    if (record.admittedAtMs !== null)
      deps.recordEvent({
        type: 'join.rolled-back',
        subject: record.joiner.name,
        detail: `The join was rolled back: ${reason}`,
      });
    return 'undone';
  }
};

/**
 * Returns whether the member belongs to the join. If the admission was interrupted before the member ID was recorded,
 * the match is a learner that has the join's peer URL and has never started.
 */
export const belongsToJoin = (record: JoinRecord, member: EtcdMember): boolean =>
  record.memberId === null
    ? record.admittedAtMs !== null && isUnstartedLearner(member) && member.peerUrls.includes(record.joiner.peerUrl)
    : member.id.toString(16) === record.memberId;

/** Returns whether the member is a learner that has never started. etcd reports an empty name until then. */
export const isUnstartedLearner = (member: EtcdMember): boolean => member.isLearner && member.name === '';
