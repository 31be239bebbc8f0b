/**
 * Who leads. etcd takes the order to hand leadership over only at the leader; here any replica takes it and passes it on to the daemon of
 * the leader, which chooses the successor with its own knowledge and tells what happened.
 *
 * Owns: the hand-over that somebody wants. Never: elects (that is etcd's), hands over because the replica stops (that is the supervisor's).
 */

import type { TransferLeadershipOutput } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { chooseSuccessor, whyNotLead } from '@quorate/core/cluster/member-actions';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { RecordEvent } from '@quorate/core/events/event';
import type { HandOverRequest, HandOverResponse } from '@quorate/core/join/wire';
import type { EtcdClient } from '@quorate/etcd/api';
import { requireVoter } from '@quorate/etcd/require-voter';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

export type LeadershipDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'moveLeader' | 'memberList'>;
  readonly clock: Pick<Clock, 'sleep' | 'monotonic'>;
  readonly logger: Logger;
  /** Members as the health observer sees them now. */
  readonly members: () => readonly Member[];
  readonly recordEvent: RecordEvent;
  /** `POST /v1/replica/hand-over` at this replica listener. */
  readonly askLeader: (replicaUrl: string, request: HandOverRequest, signal: AbortSignal) => Promise<HandOverResponse>;
  readonly onChange: () => void;
};

/** etcd itself takes a few milliseconds; longer means that the successor does not answer. */
const MOVE_TIMEOUT_MS = 3_000;
/** The leader may change while it is being asked. */
const TRIES = 4;
const PAUSE_MS = 150;
/** The news of a new leader reaches this member with the next heartbeat, 100 ms by default. */
const NEWS_TRIES = 50;
const NEWS_PAUSE_MS = 20;

/** The leader's part: moves leadership from this member. Throws NO_LEADER when it does not lead, MEMBER_NOT_FOUND, MEMBER_NOT_READY. */
export const handOverHere = async (
  deps: LeadershipDeps,
  request: HandOverRequest,
  signal: AbortSignal,
): Promise<HandOverResponse> => {
  const status = await deps.etcd.status({ signal });
  const leaderId = hex(status.leaderId);
  if (status.leaderId !== status.memberId)
    throw new AppError('NO_LEADER', { message: 'this replica is not the leader', data: { leaderId } });
  const successor = findSuccessor(deps.members(), request.to, leaderId);
  const answer = { leaderId: successor.id, name: nameOf(deps, successor.id) };
  if (successor.id === leaderId) return answer;
  await moveLeader(deps, successor.id, signal);
  deps.logger.info({ to: answer.name, reason: request.reason }, 'leadership transferred');
  deps.recordEvent({
    type: 'leader.transferred',
    subject: answer.name,
    detail: `Transferred from ${nameOf(deps, leaderId)} (${request.reason})`,
  });
  deps.onChange();
  return answer;
};

/** The same for another replica of this cluster. Throws FORBIDDEN unless the one that asks is a voter. */
export const handOverForPeer = async (
  deps: LeadershipDeps,
  { peer, request }: { peer: { readonly memberName: string }; request: HandOverRequest },
  signal: AbortSignal,
): Promise<HandOverResponse> => {
  await requireVoter(deps.etcd, peer.memberName, signal);
  return handOverHere(deps, request, signal);
};

/** `to` null: whoever is best. `from`: only if this member leads; that another one leads already is what was wanted. */
export type TransferWish = { readonly to: string | null; readonly from?: string; readonly reason: string };

/**
 * Moves leadership, from whichever replica; resolves when this replica's own member knows the new leader. A wish that is fulfilled already
 * is no error. Throws NO_LEADER, NO_QUORUM, MEMBER_NOT_FOUND, MEMBER_NOT_READY, LEARNER_READ_ONLY, DAEMON_UNREACHABLE (the leader's daemon).
 */
export const transferLeadership = async (
  deps: LeadershipDeps,
  wish: TransferWish,
  signal: AbortSignal,
): Promise<TransferLeadershipOutput> => {
  const startedAt = deps.clock.monotonic();
  let from = wish.from ?? null;
  for (let attempt = 1; ; attempt += 1) {
    const { leaderId, isSelf } = await presentLeader(deps, signal);
    // Asked for anyone else, a repeated question must not move leadership a second time: the first answer may only have been lost.
    from ??= wish.to === null ? leaderId : null;
    const isDone =
      wish.to === null
        ? leaderId !== from
        : leaderId === wish.to || (wish.from !== undefined && leaderId !== wish.from);
    if (isDone) return { leaderId, name: nameOf(deps, leaderId), tookMs: attempt === 1 ? 0 : elapsed(deps, startedAt) };
    try {
      const request = { to: wish.to, reason: wish.reason };
      const answer = isSelf
        ? await handOverHere(deps, request, signal)
        : await deps.askLeader(urlOf(deps, leaderId), request, signal);
      const tookMs = elapsed(deps, startedAt);
      await untilKnown(deps, leaderId, signal);
      deps.onChange();
      return { ...answer, tookMs };
    } catch (error) {
      if (attempt === TRIES || !isAppError(error) || !REPEATABLE.has(error.code)) throw error;
    }
    await deps.clock.sleep(PAUSE_MS, signal);
  }
};

const REPEATABLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_LEADER',
  'TIMEOUT',
  'DAEMON_UNREACHABLE',
  'STARTING',
]);

/** As this replica's own member knows it. */
const presentLeader = async (
  deps: LeadershipDeps,
  signal: AbortSignal,
): Promise<{ leaderId: string; isSelf: boolean }> => {
  const status = await deps.etcd.status({ signal });
  if (status.isLearner && !deps.members().some(({ isSelf, role }) => isSelf && role === 'standby'))
    throw new AppError('LEARNER_READ_ONLY', { message: 'a learner cannot request a leadership transfer' });
  if (status.leaderId === 0n)
    throw new AppError('NO_LEADER', { message: 'cannot transfer leadership, because the cluster has no leader' });
  return { leaderId: hex(status.leaderId), isSelf: status.leaderId === status.memberId };
};

/** Waits until this member has heard of another leader: a change that it sent to the old one would be dropped. Not hearing is no failure. */
const untilKnown = async (deps: LeadershipDeps, oldLeaderId: string, signal: AbortSignal): Promise<void> => {
  for (let look = 1; look <= NEWS_TRIES; look += 1) {
    const status = await deps.etcd.status({ signal });
    if (status.leaderId !== 0n && hex(status.leaderId) !== oldLeaderId) return;
    await deps.clock.sleep(NEWS_PAUSE_MS, signal);
  }
};

const findSuccessor = (members: readonly Member[], to: string | null, leaderId: string): Member => {
  // The observer may be a second behind: who leads is known better here.
  const seen = members.map((member) => ({ ...member, isLeader: member.id === leaderId }));
  if (to === null) {
    const best = chooseSuccessor(seen);
    if (best) return best;
    throw new AppError('MEMBER_NOT_READY', {
      message: 'cannot transfer leadership, because no other voter is reachable',
      data: { leaderId },
    });
  }
  const wanted = seen.find((member) => member.id === to);
  if (!wanted) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${to}`, data: { id: to } });
  const why = wanted.isLeader ? null : whyNotLead(wanted);
  if (why === null) return wanted;
  throw new AppError('MEMBER_NOT_READY', {
    message: `${wanted.name || wanted.id} cannot become the leader: ${why}`,
    data: { id: to, reason: why },
  });
};

/** Leadership may have moved although the answer says that there is no leader, or did not come in time: then it is looked up. */
const moveLeader = async (deps: LeadershipDeps, to: string, signal: AbortSignal): Promise<void> => {
  try {
    await deps.etcd.moveLeader(BigInt(`0x${to}`), { signal, timeoutMs: MOVE_TIMEOUT_MS });
  } catch (error) {
    if (isAppError(error, 'CONFLICT'))
      throw new AppError('MEMBER_NOT_READY', {
        message: 'etcd rejected the leadership transfer to this member',
        cause: error,
      });
    if (!isAppError(error, 'TIMEOUT') && !isAppError(error, 'NO_LEADER')) throw error;
    if ((await newLeader(deps, signal)) !== to) throw error;
  }
};

/** Who leads, as soon as this member knows anybody; null when it does not for a while. */
const newLeader = async (deps: LeadershipDeps, signal: AbortSignal): Promise<string | null> => {
  for (let look = 1; look <= NEWS_TRIES; look += 1) {
    const { leaderId } = await deps.etcd.status({ signal });
    if (leaderId !== 0n) return hex(leaderId);
    await deps.clock.sleep(NEWS_PAUSE_MS, signal);
  }
  return null;
};

const urlOf = (deps: LeadershipDeps, leaderId: string): string => {
  const url = deps.members().find((member) => member.id === leaderId)?.replicaUrl;
  if (url) return url;
  throw new AppError('DAEMON_UNREACHABLE', {
    message: `the address of the leader (member ${leaderId}) is unknown`,
    data: { leaderId },
  });
};

const nameOf = (deps: LeadershipDeps, id: string): string =>
  deps.members().find((member) => member.id === id)?.name || id;
const elapsed = (deps: LeadershipDeps, startedAt: number): number => Math.round(deps.clock.monotonic() - startedAt);
const hex = (id: bigint): string => id.toString(16);
