/**
 * Implements the cluster's side of a join: a replica reserves a token use for a joining host, admits the host as an
 * etcd learner and records its progress. DESIGN.md describes the protocol and why each step is safe.
 *
 * A token is never consumed before all checks have passed, a learner is never added without a join record, and the
 * cluster never sees the joining host's private key. Every step can be retried with the same join ID on any replica.
 */

import { findWitnessBlocker } from '@quorate/core/cluster/duties';
import { isJoinLive, type JoinPhase, phasesPassed } from '@quorate/core/cluster/join-saga';
import type { Member } from '@quorate/core/cluster/member';
import { findStandbyBlocker, findStandbyVersionBlocker } from '@quorate/core/cluster/standby';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import {
  allowsConcurrentJoin,
  type ConcurrentJoinView,
  supportsMultipleLearners,
} from '@quorate/core/join/concurrent-joins';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { CommitRequest, Joiner, PrepareRequest, PrepareResponse, ProgressRequest } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { PeerIdentity } from '@quorate/pki/types';
import type { Stored } from '../../../platform/store/records';
import { findJoinsAhead, positionInQueue, requireFreeUse } from './admission-order';
import { applyProgressReport, buildReservation, shouldPersist } from './record-updates';
import type { JoinsStore } from './store';
import { requireTokenName, verifyJoinToken } from './tokens';
import type { JoinTokenRecord, JoinTokensStore } from './tokens-store';
import { belongsToJoin, CHANGE_TIMEOUT_MS, isUnstartedLearner, undoJoin } from './undo-join';

export type ClusterSideDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberAddLearner' | 'memberRemove'>;
  readonly joins: JoinsStore;
  readonly tokens: JoinTokensStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly recordEvent: RecordEvent;
  readonly failpoint: Failpoint;
  /** Wakes the membership loop, because a learner may have caught up or a join has finished. */
  readonly wakeMembership: () => void;
  /** Returns the members as last observed, with their versions. */
  readonly members?: () => readonly Member[];
};

/** A progress report from a joining host, with its authenticated identity and the leader's current log index. */
export type JoinReport = {
  readonly joinId: string;
  readonly request: ProgressRequest;
  readonly peer: PeerIdentity;
  readonly leaderIndex: bigint | null;
};
/** A request to roll back a join. `credential` is the joining host's certificate identity or its join token. */
export type UndoJoinRequest = {
  readonly joinId: string;
  readonly reason: string;
  readonly credential: { readonly peer: PeerIdentity } | { readonly token: string };
};

/** Runs the cluster's preflight checks (see `cluster-checks.ts`). The checks change nothing. */
export type RunClusterChecks = (
  request: PrepareRequest,
  options: { members: readonly EtcdMember[]; queuePosition: number },
  signal: AbortSignal,
) => Promise<PrepareResponse['checks']>;

/** The minimum interval between renewals of a reservation. A queued host polls several times per second. */
const RENEW_INTERVAL_MS = 1_000;

/**
 * The maximum number of certificate serials per join. Each commit response has three, and a lost response is retried.
 */
const MAX_CERTIFICATE_SERIALS = 60;

/** Creates the operations that a replica performs for joining hosts. */
export const createClusterSide = (deps: ClusterSideDeps & { readonly runChecks: RunClusterChecks }) => ({
  /**
   * Reserves a token use for the joining host's key and runs the preflight checks. Does not consume the token.
   *
   * @param from - The source address of the request.
   * @throws AppError `JOIN_TOKEN_INVALID`, `JOIN_TOKEN_EXHAUSTED`, `JOIN_NOT_ACTIVE` or `FORBIDDEN`.
   */
  prepare: async (request: PrepareRequest, from: string, signal: AbortSignal): Promise<PrepareResponse['checks']> => {
    const token = await verifyJoinToken(
      { store: deps.tokens, clock: deps.clock },
      { plaintext: request.token, joinId: request.joiner.joinId },
      signal,
    );
    requireTokenName(token.value, request.joiner.name);
    const stored = await loadJoinRecord(deps, request.joiner, signal);
    await requireFreeUse(deps, { token: token.value, joiner: request.joiner }, signal);
    if (!stored?.value.admittedAtMs) {
      requireStandbySupport(deps, token.value, request.joiner);
      if (token.value.witness) await checkWitnessCount(deps, request.joiner, signal);
    }
    const members = await deps.etcd.memberList({ signal });
    const queuePosition = await positionInQueue(deps, request.joiner, signal);
    const checks = await deps.runChecks(request, { members, queuePosition }, signal);
    if (stored?.value.admittedAtMs) return checks;
    const passed = checks.every((check) => check.verdict !== 'fail');
    const record = buildReservation(request.joiner, {
      tokenId: token.value.id,
      from,
      nowMs: deps.clock.now(),
      phase: passed ? 'checked' : 'reserved',
      stored,
      checks,
    });
    if (!(await deps.joins.reserve(record, stored, { signal })))
      throw new AppError('CONFLICT', { message: 'another request is already preparing this join' });
    deps.failpoint(`admit:${record.phase}`);
    return checks;
  },

  /**
   * Admits the joining host: consumes a token use and adds the learner.
   *
   * @returns The join record, which now has a member ID, and the current members.
   * @throws AppError `JOIN_QUEUED` while other joins are ahead, `JOIN_NOT_ACTIVE` if the reservation has expired,
   *   `JOIN_NAME_TAKEN`, `JOIN_PEER_URL_TAKEN` or `MEMBERSHIP_NOT_STABLE`.
   */
  admit: async (
    request: CommitRequest,
    from: string,
    signal: AbortSignal,
  ): Promise<{ record: JoinRecord; members: readonly EtcdMember[] }> => {
    const token = await verifyJoinToken(
      { store: deps.tokens, clock: deps.clock },
      { plaintext: request.token, joinId: request.joiner.joinId },
      signal,
    );
    let stored = await loadJoinRecord(deps, request.joiner, signal);
    if (!stored || stored.value.phase === 'reserved')
      throw new AppError('JOIN_NOT_ACTIVE', {
        message: 'the reservation for this join has expired, or its preflight checks failed',
      });
    if (stored.value.admittedAtMs === null)
      stored = await consumeToken(deps, { stored, token, joiner: request.joiner, from }, signal);
    return addLearner(deps, stored, signal);
  },

  /**
   * Records the serials of certificates before they are sent to the joining host, so that a rollback can revoke them.
   *
   * @throws AppError `JOIN_NOT_ACTIVE` if the join was rolled back in the meantime.
   */
  recordCertificates: async (joinId: string, serials: readonly string[], signal: AbortSignal): Promise<void> => {
    for (;;) {
      const stored = await deps.joins.get(joinId, { signal });
      if (!stored || stored.value.phase === 'undone')
        throw new AppError('JOIN_NOT_ACTIVE', {
          message: 'this join was rolled back while the request was being processed',
        });
      const certificates = [...serials, ...(stored.value.certificates ?? [])].slice(0, MAX_CERTIFICATE_SERIALS);
      if (await deps.joins.replace(stored, { ...stored.value, certificates }, { signal })) return;
    }
  },

  /**
   * Processes a progress report from the joining host and returns the updated record.
   *
   * @throws AppError `JOIN_NOT_ACTIVE` if the join is unknown, or `FORBIDDEN` if it belongs to another key.
   */
  progress: async ({ joinId, request, peer, leaderIndex }: JoinReport, signal: AbortSignal): Promise<JoinRecord> => {
    const stored = await deps.joins.get(joinId, { signal });
    if (!stored) throw new AppError('JOIN_NOT_ACTIVE', { message: 'the cluster has no record of this join' });
    const record = stored.value;
    if (record.joiner.publicKeySha256 !== peer.publicKeySha256)
      throw new AppError('FORBIDDEN', { message: 'this join was started with a different host key' });
    if (record.phase === 'promoted' || record.phase === 'undone') return record;
    const next = applyProgressReport(record, request, { nowMs: deps.clock.now(), leaderIndex });
    if (shouldPersist(record, next)) await deps.joins.replace(stored, next, { signal });
    for (const passed of phasesPassed(record.phase, next.phase)) deps.failpoint(`admit:${passed}`);
    deps.wakeMembership();
    return next;
  },

  /**
   * Rolls back a join at the request of the joining host. The call is idempotent and does not affect a promoted join.
   */
  undo: async ({ joinId, reason, credential }: UndoJoinRequest, signal: AbortSignal): Promise<JoinPhase> => {
    const stored = await deps.joins.get(joinId, { signal });
    if (!stored) return 'undone';
    if ('token' in credential) {
      const token = await verifyJoinToken(
        { store: deps.tokens, clock: deps.clock },
        { plaintext: credential.token, joinId },
        signal,
      );
      if (token.value.id !== stored.value.tokenId)
        throw new AppError('FORBIDDEN', { message: 'this join was started with a different join token' });
    } else if (credential.peer.publicKeySha256 !== stored.value.joiner.publicKeySha256) {
      throw new AppError('FORBIDDEN', { message: 'this join was started with a different host key' });
    }
    return undoJoin(deps, { joinId, reason }, signal);
  },
});

/**
 * Returns the record of this join, or null if there is none. Throws if the join belongs to another key or was rolled
 * back.
 */
const loadJoinRecord = async (
  deps: ClusterSideDeps,
  joiner: Joiner,
  signal: AbortSignal,
): Promise<Stored<JoinRecord> | null> => {
  const stored = await deps.joins.get(joiner.joinId, { signal });
  if (!stored) return null;
  if (stored.value.joiner.publicKeySha256 !== joiner.publicKeySha256)
    throw new AppError('FORBIDDEN', { message: 'this join ID is already in use with a different host key' });
  if (stored.value.phase === 'undone')
    throw new AppError('JOIN_NOT_ACTIVE', {
      message: `this join was rolled back: ${stored.value.undoneReason ?? 'no reason recorded'}`,
      data: { undoneReason: stored.value.undoneReason },
    });
  return stored;
};

type ConsumeTokenInput = {
  readonly stored: Stored<JoinRecord>;
  readonly token: Stored<JoinTokenRecord>;
  readonly joiner: Joiner;
  readonly from: string;
};

/** Marks the join as admitted and consumes a token use in one transaction. Returns the updated record. */
const consumeToken = async (
  deps: ClusterSideDeps,
  input: ConsumeTokenInput,
  signal: AbortSignal,
): Promise<Stored<JoinRecord>> => {
  const { stored, token, joiner, from } = input;
  const nowMs = deps.clock.now();
  requireTokenName(token.value, joiner.name);
  await requireFreeUse(deps, { token: token.value, joiner }, signal);
  requireStandbySupport(deps, token.value, joiner);
  const members = await deps.etcd.memberList({ signal });
  requireUnique(members, joiner);
  const admissionAt = await requireFrontOfQueue(deps, { stored, joiner, members }, signal);
  if (token.value.witness) await checkWitnessCount(deps, joiner, signal);
  const record: JoinRecord = {
    ...stored.value,
    joiner,
    phase: 'checked',
    admittedAtMs: nowMs,
    progressedAtMs: nowMs,
    updatedAtMs: nowMs,
    ...(token.value.standby ? { standby: true } : {}),
    ...(token.value.witness && { witness: true }),
  };
  const use = { joinId: joiner.joinId, memberName: joiner.name, atMs: nowMs, from };
  const updatedToken = { ...token.value, uses: [...token.value.uses, use] };
  const admitted = await deps.joins.admit({ join: stored, record, token, updatedToken, admissionAt }, { signal });
  if (!admitted)
    throw new AppError('JOIN_QUEUED', {
      message: 'another host was admitted first; this join is queued',
      data: { position: 2 },
    });
  deps.failpoint('admit:admitted');
  deps.recordEvent({
    type: 'join.admitted',
    subject: joiner.name,
    detail: `Admitted from ${from} with join token ${token.value.id}`,
  });
  const reloaded = await deps.joins.get(joiner.joinId, { signal });
  if (!reloaded)
    throw new AppError('JOIN_NOT_ACTIVE', {
      message: 'this join was rolled back while the request was being processed',
    });
  return reloaded;
};

/**
 * Throws if a standby exists or is joining, and the joining host's etcd does not support multiple learners. For a new
 * standby, all existing members must support multiple learners too.
 */
const requireStandbySupport = (
  deps: ClusterSideDeps,
  { standby }: JoinTokenRecord,
  { name, versions }: Joiner,
): void => {
  const members = deps.members?.() ?? [];
  if (!standby && !members.some(({ role }) => role === 'standby')) return;
  const blocker =
    findStandbyVersionBlocker([{ name, etcdVersion: versions.etcd }]) ?? (standby ? findStandbyBlocker(members) : null);
  if (blocker !== null) throw new AppError('JOIN_VERSION_INCOMPATIBLE', { message: blocker });
};

/** Throws `CONFLICT` if the witnesses, including those that are still joining, would be a majority of the voters. */
const checkWitnessCount = async (deps: ClusterSideDeps, { name }: Joiner, signal: AbortSignal): Promise<void> => {
  const { records } = await deps.joins.list({ signal });
  const joining = records.flatMap(({ value }) => (value.witness && isJoinLive(value.phase) ? [value.joiner.name] : []));
  const witnesses = [...new Set([...joining, name])];
  const blocker = findWitnessBlocker(
    [
      ...(deps.members?.() ?? []).filter((member) => !witnesses.includes(member.name)),
      ...witnesses.map((witness) => ({ name: witness, role: 'voter', leadership: 'never' }) as const),
    ],
    name,
  );
  if (blocker !== null)
    throw new AppError('CONFLICT', {
      message: `${name} cannot join as a witness. ${blocker}`,
      hint: 'Add other hosts to the control plane first, or use an invitation for another role.',
    });
};

const requireUnique = (members: readonly EtcdMember[], joiner: Joiner): void => {
  if (members.some((member) => member.name === joiner.name))
    throw new AppError('JOIN_NAME_TAKEN', { message: `the cluster already has a member named ${joiner.name}` });
  if (members.some((member) => !isUnstartedLearner(member) && member.peerUrls.includes(joiner.peerUrl)))
    throw new AppError('JOIN_PEER_URL_TAKEN', {
      message: `another member of the cluster already uses the peer URL ${joiner.peerUrl}`,
    });
};

type AdmissionCandidate = {
  readonly stored: Stored<JoinRecord>;
  readonly joiner: Joiner;
  readonly members: readonly EtcdMember[];
};

/**
 * Throws `JOIN_QUEUED` unless this join may be admitted now, and renews the reservation while the join is queued.
 *
 * @returns The revision of the admission key on which the decision is based, or 0 if the key does not exist.
 */
const requireFrontOfQueue = async (
  deps: ClusterSideDeps,
  { stored, joiner, members }: AdmissionCandidate,
  signal: AbortSignal,
): Promise<bigint> => {
  // Read the key before the records. An earlier admission then shows in the records, and a later one changes the key.
  const admission = await deps.joins.admitted({ signal });
  const { records } = await deps.joins.list({ signal });
  const view = toConcurrentJoinView(deps, members, records);
  const ahead = findJoinsAhead(records, joiner);
  const canJoinConcurrently =
    ahead.every((join) => allowsConcurrentJoin(join, view.nowMs)) && supportsMultipleLearners(view, joiner);
  if (ahead.length === 0 || canJoinConcurrently) return admission?.modRevision ?? 0n;
  // The host is still polling, so rewrite its reservation with a new lease.
  if (Math.abs(view.nowMs - stored.value.updatedAtMs) >= RENEW_INTERVAL_MS)
    await deps.joins.reserve({ ...stored.value, updatedAtMs: view.nowMs }, stored, { signal });
  const position = ahead.length + 1;
  throw new AppError('JOIN_QUEUED', {
    message: `waiting for another host to finish joining (position ${position} in the queue)`,
    data: { position },
  });
};

const toConcurrentJoinView = (
  deps: ClusterSideDeps,
  members: readonly EtcdMember[],
  records: readonly Stored<JoinRecord>[],
): ConcurrentJoinView => ({
  nowMs: deps.clock.now(),
  memberIds: members.map(({ id }) => id.toString(16)),
  seen: deps.members?.() ?? [],
  joins: records.map(({ value }) => value),
});

/**
 * Throws `JOIN_QUEUED` while another learner exists, unless that learner's etcd is running and all members support
 * multiple learners. A learner that has not started yet was given a member list, and cannot start if the list changes.
 */
const requireLearnerSlot = async (
  deps: ClusterSideDeps,
  { joiner, members }: Omit<AdmissionCandidate, 'stored'>,
  signal: AbortSignal,
): Promise<void> => {
  const learners = members.filter(({ isLearner, isStandby }) => isLearner && !isStandby);
  if (learners.length === 0) return;
  const view = toConcurrentJoinView(deps, members, (await deps.joins.list({ signal })).records);
  const isRunning = (learner: EtcdMember) =>
    view.joins.some((join) => join.phase === 'catching-up' && belongsToJoin(join, learner));
  if (!learners.every(isRunning) || !supportsMultipleLearners(view, joiner))
    throw new AppError('JOIN_QUEUED', { message: 'waiting for another learner to finish joining the cluster' });
};

/**
 * Adds the learner, or finds the learner that an interrupted attempt added. The record is already marked as admitted.
 */
const addLearner = async (
  deps: ClusterSideDeps,
  stored: Stored<JoinRecord>,
  signal: AbortSignal,
): Promise<{ record: JoinRecord; members: readonly EtcdMember[] }> => {
  const record = stored.value;
  const members = await deps.etcd.memberList({ signal });
  const existing = members.find((member) => belongsToJoin(record, member));
  if (record.memberId !== null && existing) return { record, members };
  if (record.memberId !== null) throw await undoJoinOfRemovedLearner(deps, record, signal);
  if (!existing) await requireLearnerSlot(deps, { joiner: record.joiner, members }, signal);
  const member = existing ?? (await addMember(deps, record.joiner.peerUrl, signal));
  const added: JoinRecord = {
    ...record,
    phase: 'learner-added',
    memberId: member.id.toString(16),
    updatedAtMs: deps.clock.now(),
    progressedAtMs: deps.clock.now(),
  };
  if (!(await deps.joins.replace(stored, added, { signal })))
    throw new AppError('CONFLICT', { message: 'another request is already admitting this join' });
  deps.failpoint('admit:learner-added');
  deps.logger.info({ joinId: record.id, name: record.joiner.name, memberId: added.memberId }, 'learner added');
  return { record: added, members: existing ? members : [...members, member] };
};

/**
 * Adds an etcd learner. etcd derives a member ID from the peer URL and the current second, so a member that is added
 * again in the same second gets the ID of the removed member and is rejected.
 */
const addMember = async (deps: ClusterSideDeps, peerUrl: string, signal: AbortSignal): Promise<EtcdMember> => {
  try {
    return await deps.etcd.memberAddLearner(peerUrl, { signal, timeoutMs: CHANGE_TIMEOUT_MS });
  } catch (error) {
    if (!isAppError(error, 'MEMBER_NOT_FOUND')) throw error;
    throw new AppError('MEMBERSHIP_NOT_STABLE', {
      message: `a member with the peer URL ${peerUrl} was just removed, and etcd cannot add it again yet`,
      cause: error,
    });
  }
};

/** Rolls back a join whose learner was removed, without waiting for the membership loop. Returns the error to throw. */
const undoJoinOfRemovedLearner = async (
  deps: ClusterSideDeps,
  record: JoinRecord,
  signal: AbortSignal,
): Promise<AppError> => {
  const undoneReason = `learner ${record.memberId} was removed`;
  await undoJoin(deps, { joinId: record.id, reason: undoneReason }, signal);
  return new AppError('JOIN_NOT_ACTIVE', {
    message: 'the joining learner was removed from the cluster',
    data: { undoneReason },
  });
};
