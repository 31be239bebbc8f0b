/**
 * Transfers etcd leadership on request. etcd accepts a transfer only on the leader, so any other replica forwards the
 * request to the leader's daemon, which chooses the successor and records the event.
 *
 * Elections are left to etcd, and the transfer before a shutdown is the supervisor's responsibility.
 */

import type { TransferLeadershipOutput } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { chooseSuccessor, findLeadershipBlocker } from '@quorate/core/cluster/member-actions';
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
  /** Returns the members as the health observer currently sees them. */
  readonly members: () => readonly Member[];
  readonly recordEvent: RecordEvent;
  /** Sends `POST /v1/replica/hand-over` to the given replica listener. */
  readonly forwardToLeader: (
    replicaUrl: string,
    request: HandOverRequest,
    signal: AbortSignal,
  ) => Promise<HandOverResponse>;
  readonly onChange: () => void;
};

/** A transfer takes etcd a few milliseconds. A longer wait means that the successor is not responding. */
const MOVE_TIMEOUT_MS = 3_000;
/** The request is retried, because the leader may change while the request is in flight. */
const MAX_ATTEMPTS = 4;
const RETRY_DELAY_MS = 150;
/** This member learns of a new leader with the next heartbeat, which is sent every 100 ms by default. */
const MAX_LEADER_POLLS = 50;
const LEADER_POLL_INTERVAL_MS = 20;

/**
 * Transfers leadership away from the local member.
 *
 * @throws AppError `NO_LEADER` if the local member is not the leader, `MEMBER_NOT_FOUND` or `MEMBER_NOT_READY`.
 */
export const transferLocalLeadership = async (
  deps: LeadershipDeps,
  request: HandOverRequest,
  signal: AbortSignal,
): Promise<HandOverResponse> => {
  const status = await deps.etcd.status({ signal });
  const leaderId = hex(status.leaderId);
  if (status.leaderId !== status.memberId)
    throw new AppError('NO_LEADER', { message: 'this replica is not the leader', data: { leaderId } });
  const successor = findSuccessor(deps.members(), request.to, leaderId);
  const response = { leaderId: successor.id, name: memberName(deps, successor.id) };
  if (successor.id === leaderId) return response;
  await moveLeader(deps, successor.id, signal);
  deps.logger.info({ to: response.name, reason: request.reason }, 'leadership transferred');
  deps.recordEvent({
    type: 'leader.transferred',
    subject: response.name,
    detail: `Transferred from ${memberName(deps, leaderId)} (${request.reason})`,
  });
  deps.onChange();
  return response;
};

/**
 * Transfers leadership away from the local member at the request of another replica.
 *
 * @throws AppError `FORBIDDEN` if the caller is not a voter.
 */
export const transferLeadershipForPeer = async (
  deps: LeadershipDeps,
  { peer, request }: { peer: { readonly memberName: string }; request: HandOverRequest },
  signal: AbortSignal,
): Promise<HandOverResponse> => {
  await requireVoter(deps.etcd, peer.memberName, signal);
  return transferLocalLeadership(deps, request, signal);
};

/**
 * A request to transfer leadership. A null `to` selects the best successor. If `from` is set, the transfer happens only
 * while that member is the leader.
 */
export type TransferOptions = { readonly to: string | null; readonly from?: string; readonly reason: string };

/**
 * Transfers leadership from any replica, and waits until the local member knows the new leader. Succeeds without a
 * transfer if the request is already satisfied.
 *
 * @throws AppError `NO_LEADER`, `NO_QUORUM`, `MEMBER_NOT_FOUND`, `MEMBER_NOT_READY`, `LEARNER_READ_ONLY`, or
 *   `DAEMON_UNREACHABLE` if the leader's daemon cannot be reached.
 */
export const transferLeadership = async (
  deps: LeadershipDeps,
  options: TransferOptions,
  signal: AbortSignal,
): Promise<TransferLeadershipOutput> => {
  const startedAt = deps.clock.monotonic();
  let from = options.from ?? null;
  for (let attempt = 1; ; attempt += 1) {
    const { leaderId, isSelf } = await readCurrentLeader(deps, signal);
    // Remember the original leader, so that a retry after a lost response does not transfer leadership a second time.
    from ??= options.to === null ? leaderId : null;
    const isDone =
      options.to === null
        ? leaderId !== from
        : leaderId === options.to || (options.from !== undefined && leaderId !== options.from);
    if (isDone)
      return { leaderId, name: memberName(deps, leaderId), tookMs: attempt === 1 ? 0 : elapsedMs(deps, startedAt) };
    try {
      const request = { to: options.to, reason: options.reason };
      const response = isSelf
        ? await transferLocalLeadership(deps, request, signal)
        : await deps.forwardToLeader(requireLeaderUrl(deps, leaderId), request, signal);
      const tookMs = elapsedMs(deps, startedAt);
      await waitForLeaderChange(deps, leaderId, signal);
      deps.onChange();
      return { ...response, tookMs };
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !isAppError(error) || !RETRYABLE_CODES.has(error.code)) throw error;
    }
    await deps.clock.sleep(RETRY_DELAY_MS, signal);
  }
};

const RETRYABLE_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_LEADER',
  'TIMEOUT',
  'DAEMON_UNREACHABLE',
  'STARTING',
]);

/** Returns the leader according to the local member. */
const readCurrentLeader = async (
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

/**
 * Waits until the local member knows of a different leader, because proposals sent to the old leader would be dropped.
 * Returns without an error if the wait times out.
 */
const waitForLeaderChange = async (deps: LeadershipDeps, oldLeaderId: string, signal: AbortSignal): Promise<void> => {
  for (let poll = 1; poll <= MAX_LEADER_POLLS; poll += 1) {
    const status = await deps.etcd.status({ signal });
    if (status.leaderId !== 0n && hex(status.leaderId) !== oldLeaderId) return;
    await deps.clock.sleep(LEADER_POLL_INTERVAL_MS, signal);
  }
};

const findSuccessor = (members: readonly Member[], to: string | null, leaderId: string): Member => {
  // The observer can be a second out of date, so use the leader that etcd just reported.
  const candidates = members.map((member) => ({ ...member, isLeader: member.id === leaderId }));
  if (to === null) {
    const best = chooseSuccessor(candidates);
    if (best) return best;
    throw new AppError('MEMBER_NOT_READY', {
      message: 'cannot transfer leadership, because no other voter is reachable',
      data: { leaderId },
    });
  }
  const target = candidates.find((member) => member.id === to);
  if (!target) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${to}`, data: { id: to } });
  const blocker = target.isLeader ? null : findLeadershipBlocker(target);
  if (blocker === null) return target;
  throw new AppError('MEMBER_NOT_READY', {
    message: `${target.name || target.id} cannot become the leader: ${blocker}`,
    data: { id: to, reason: blocker },
  });
};

/**
 * Asks etcd to transfer leadership. A transfer may succeed despite a timeout or `NO_LEADER`, so the function checks the
 * result after these errors.
 */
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
    if ((await waitForLeader(deps, signal)) !== to) throw error;
  }
};

/** Returns the leader's ID as soon as the local member knows of a leader, or null after a timeout. */
const waitForLeader = async (deps: LeadershipDeps, signal: AbortSignal): Promise<string | null> => {
  for (let poll = 1; poll <= MAX_LEADER_POLLS; poll += 1) {
    const { leaderId } = await deps.etcd.status({ signal });
    if (leaderId !== 0n) return hex(leaderId);
    await deps.clock.sleep(LEADER_POLL_INTERVAL_MS, signal);
  }
  return null;
};

const requireLeaderUrl = (deps: LeadershipDeps, leaderId: string): string => {
  const url = deps.members().find((member) => member.id === leaderId)?.replicaUrl;
  if (url) return url;
  throw new AppError('DAEMON_UNREACHABLE', {
    message: `the address of the leader (member ${leaderId}) is unknown`,
    data: { leaderId },
  });
};

const memberName = (deps: LeadershipDeps, id: string): string =>
  deps.members().find((member) => member.id === id)?.name || id;
const elapsedMs = (deps: LeadershipDeps, startedAt: number): number => Math.round(deps.clock.monotonic() - startedAt);
const hex = (id: bigint): string => id.toString(16);
