/**
 * The cluster's side of a join: what the admitting replica does for a joiner. See DESIGN.md for the saga and why each step is safe.
 *
 * Owns: the join records and the token uses. Never: spends a token before every check passed, adds a learner without a record that says
 * so, holds a private key of a joiner. Every step may be repeated with the same join id; every replica can answer every step.
 */
import type { Member } from '@quorate/core/cluster/member';
import { whyNoStandby, whyNoStandbyWith } from '@quorate/core/cluster/standby';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { type JoinScene, makesRoom, takesSeveralLearners } from '@quorate/core/join/company';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { type JoinPhase, phasesPassed } from '@quorate/core/join/saga';
import type { CommitRequest, Joiner, PrepareRequest, PrepareResponse, ProgressRequest } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { PeerIdentity } from '@quorate/pki/api';
import type { Stored } from '../../../platform/store/records';
import { aheadOf, positionInQueue, requireFreeUse } from './queue';
import type { JoinsStore } from './store';
import { proveToken } from './tokens';
import type { JoinTokenRow, JoinTokensStore } from './tokens-store';

export type ClusterSideDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberAddLearner' | 'memberRemove'>;
  readonly joins: JoinsStore;
  readonly tokens: JoinTokensStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly recordEvent: RecordEvent;
  readonly failpoint: Failpoint;
  /** Says that a learner may have caught up, or that a join is done. */
  readonly wakeMembership: () => void;
  /** As they were last seen, with their versions. */
  readonly members?: () => readonly Member[];
};

/** What `undoJoin` needs: the membership loop calls it too. */
export type UndoDeps = Pick<ClusterSideDeps, 'etcd' | 'joins' | 'tokens' | 'clock' | 'recordEvent'>;

export type JoinReport = {
  readonly joinId: string;
  readonly request: ProgressRequest;
  readonly peer: PeerIdentity;
  readonly leaderIndex: bigint | null;
};
export type UndoWish = {
  readonly joinId: string;
  readonly reason: string;
  readonly proof: { readonly peer: PeerIdentity } | { readonly token: string };
};

/** Where the checks of `prepare` come from (`cluster-checks.ts`); they read and dial, they change nothing. */
export type RunClusterChecks = (
  request: PrepareRequest,
  facts: { members: readonly EtcdMember[]; queuePosition: number },
  signal: AbortSignal,
) => Promise<PrepareResponse['checks']>;

/** Reports the store with the joiner's progress at most this often: the figures are for people, the log is for facts. */
const PROGRESS_WRITE_MS = 2_000;

/** Whoever waits asks several times a second; its reservation is written anew at most this often. */
const RENEW_MS = 1_000;

/** Of one join. Each answer to a commit brings three, and an answer that was lost is asked for again. */
const KNOWN_CERTIFICATES = 60;

/** raft drops a change of membership that is proposed while another one is being applied: an answer that does not come soon never comes. */
const CHANGE_TIMEOUT_MS = 2_000;

export const createClusterSide = (deps: ClusterSideDeps & { readonly runChecks: RunClusterChecks }) => ({
  /** Reserves a place on the token for this joiner's key and runs the checks. Spends nothing. Throws JOIN_TOKEN_INVALID, JOIN_TOKEN_EXHAUSTED, JOIN_NOT_ACTIVE, FORBIDDEN. */
  prepare: async (request: PrepareRequest, from: string, signal: AbortSignal): Promise<PrepareResponse['checks']> => {
    const token = await proveToken(
      { store: deps.tokens, clock: deps.clock },
      { plaintext: request.token, joinId: request.joiner.joinId },
      signal,
    );
    const stored = await ownRecord(deps, request.joiner, signal);
    await requireFreeUse(deps, { token: token.value, joiner: request.joiner }, signal);
    if (!stored?.value.admittedAtMs) requireFitForStandbys(deps, token.value, request.joiner);
    const members = await deps.etcd.memberList({ signal });
    const queuePosition = await positionInQueue(deps, request.joiner, signal);
    const checks = await deps.runChecks(request, { members, queuePosition }, signal);
    if (stored?.value.admittedAtMs) return checks;
    const passed = checks.every((check) => check.verdict !== 'fail');
    const record = reservation(request.joiner, {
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
   * Admits the joiner: spends the token, adds the learner. Resolves to the record with its member id and to the present members.
   * Throws JOIN_QUEUED while it is not its turn, JOIN_NOT_ACTIVE when the reservation ran out, JOIN_NAME_TAKEN, JOIN_PEER_URL_TAKEN,
   * MEMBERSHIP_NOT_STABLE; nothing is spent then.
   */
  admit: async (
    request: CommitRequest,
    from: string,
    signal: AbortSignal,
  ): Promise<{ record: JoinRecord; members: readonly EtcdMember[] }> => {
    const token = await proveToken(
      { store: deps.tokens, clock: deps.clock },
      { plaintext: request.token, joinId: request.joiner.joinId },
      signal,
    );
    let stored = await ownRecord(deps, request.joiner, signal);
    if (!stored || stored.value.phase === 'reserved')
      throw new AppError('JOIN_NOT_ACTIVE', {
        message: 'the reservation for this join has expired, or its preflight checks failed',
      });
    if (stored.value.admittedAtMs === null)
      stored = await spend(deps, { stored, token, joiner: request.joiner, from }, signal);
    return addLearner(deps, stored, signal);
  },

  /** Writes down what a joiner is given, before it has it: it ends with the join. Throws JOIN_NOT_ACTIVE when that was undone meanwhile. */
  noteCertificates: async (joinId: string, serials: readonly string[], signal: AbortSignal): Promise<void> => {
    for (;;) {
      const stored = await deps.joins.get(joinId, { signal });
      if (!stored || stored.value.phase === 'undone')
        throw new AppError('JOIN_NOT_ACTIVE', {
          message: 'this join was rolled back while the request was being processed',
        });
      const certificates = [...serials, ...(stored.value.certificates ?? [])].slice(0, KNOWN_CERTIFICATES);
      if (await deps.joins.replace(stored, { ...stored.value, certificates }, { signal })) return;
    }
  },

  /** Takes the joiner's report. Throws JOIN_NOT_ACTIVE for an unknown join and FORBIDDEN for another key's. */
  progress: async ({ joinId, request, peer, leaderIndex }: JoinReport, signal: AbortSignal): Promise<JoinRecord> => {
    const stored = await deps.joins.get(joinId, { signal });
    if (!stored) throw new AppError('JOIN_NOT_ACTIVE', { message: 'the cluster has no record of this join' });
    const record = stored.value;
    if (record.joiner.publicKeySha256 !== peer.publicKeySha256)
      throw new AppError('FORBIDDEN', { message: 'this join was started with a different host key' });
    if (record.phase === 'promoted' || record.phase === 'undone') return record;
    const next = withReport(record, request, { nowMs: deps.clock.now(), leaderIndex });
    if (isWorthWriting(record, next)) await deps.joins.replace(stored, next, { signal });
    for (const passed of phasesPassed(record.phase, next.phase)) deps.failpoint(`admit:${passed}`);
    deps.wakeMembership();
    return next;
  },

  /** Undoes a join by the wish of its joiner. Undoing twice is no error; a promoted join is a member and stays. */
  undo: async ({ joinId, reason, proof }: UndoWish, signal: AbortSignal): Promise<JoinPhase> => {
    const stored = await deps.joins.get(joinId, { signal });
    if (!stored) return 'undone';
    if ('token' in proof) {
      const token = await proveToken(
        { store: deps.tokens, clock: deps.clock },
        { plaintext: proof.token, joinId },
        signal,
      );
      if (token.value.id !== stored.value.tokenId)
        throw new AppError('FORBIDDEN', { message: 'this join was started with a different join token' });
    } else if (proof.peer.publicKeySha256 !== stored.value.joiner.publicKeySha256) {
      throw new AppError('FORBIDDEN', { message: 'this join was started with a different host key' });
    }
    return undoJoin(deps, { joinId, reason }, signal);
  },
});

/**
 * Removes the learner, gives the token use back, marks the record: in this order, so that after a crash in between the record still
 * stands and the membership loop finishes the work. Repeatable; also called by the membership loop for evictions.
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
    const member = (await deps.etcd.memberList({ signal })).find((candidate) => isMemberOf(record, candidate));
    if (member && !member.isLearner)
      throw new AppError('CONFLICT', {
        message: `the join cannot be rolled back, because ${record.joiner.name} is already a voter; remove the member instead`,
      });
    if (member) await deps.etcd.memberRemove(member.id, { signal, timeoutMs: CHANGE_TIMEOUT_MS });
    const token = await deps.tokens.get(record.tokenId, { signal });
    const row = token && { ...token.value, uses: token.value.uses.filter((use) => use.joinId !== joinId) };
    const undone: JoinRecord = { ...record, phase: 'undone', undoneReason: reason, updatedAtMs: deps.clock.now() };
    const finished = await deps.joins.finish(
      { join: stored, record: undone, token: token && row ? { stored: token, row } : undefined },
      { signal },
    );
    if (!finished) continue;
    // Before that nothing had happened: it was a look, or a refusal.
    if (record.admittedAtMs !== null)
      deps.recordEvent({
        type: 'join.rolled-back',
        subject: record.joiner.name,
        detail: `The join was rolled back: ${reason}`,
      });
    return 'undone';
  }
};

/** An interrupted admission added a learner whose id it did not write down: then it is known by its URL, and that it never started. */
const isMemberOf = (record: JoinRecord, member: EtcdMember): boolean =>
  record.memberId === null
    ? record.admittedAtMs !== null && isUnstartedLearner(member) && member.peerUrls.includes(record.joiner.peerUrl)
    : member.id.toString(16) === record.memberId;

const isUnstartedLearner = (member: EtcdMember): boolean => member.isLearner && member.name === '';

/** The record of this join, if any, after proving that it belongs to this key and still lives. */
const ownRecord = async (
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

type SpendInput = {
  readonly stored: Stored<JoinRecord>;
  readonly token: Stored<JoinTokenRow>;
  readonly joiner: Joiner;
  readonly from: string;
};

const spend = async (deps: ClusterSideDeps, input: SpendInput, signal: AbortSignal): Promise<Stored<JoinRecord>> => {
  const { stored, token, joiner, from } = input;
  const nowMs = deps.clock.now();
  await requireFreeUse(deps, { token: token.value, joiner }, signal);
  requireFitForStandbys(deps, token.value, joiner);
  const members = await deps.etcd.memberList({ signal });
  requireUnique(members, joiner);
  const admissionAt = await requireTurn(deps, { stored, joiner, members }, signal);
  const record: JoinRecord = {
    ...stored.value,
    joiner,
    phase: 'checked',
    admittedAtMs: nowMs,
    progressedAtMs: nowMs,
    updatedAtMs: nowMs,
    ...(token.value.standby ? { standby: true } : {}),
  };
  const use = { joinId: joiner.joinId, memberName: joiner.name, atMs: nowMs, from };
  const tokenRow = { ...token.value, uses: [...token.value.uses, use] };
  const admitted = await deps.joins.admit({ join: stored, record, token, tokenRow, admissionAt }, { signal });
  if (!admitted)
    throw new AppError('JOIN_QUEUED', {
      message: 'another replica was admitted first; this join is queued',
      data: { position: 2 },
    });
  deps.failpoint('admit:admitted');
  deps.recordEvent({
    type: 'join.admitted',
    subject: joiner.name,
    detail: `Admitted from ${from} with join token ${token.value.id}`,
  });
  const fresh = await deps.joins.get(joiner.joinId, { signal });
  if (!fresh)
    throw new AppError('JOIN_NOT_ACTIVE', {
      message: 'this join was rolled back while the request was being processed',
    });
  return fresh;
};

/** Where there is a standby, or is to be one, all have to put up with more than one learner: the joiner too. */
const requireFitForStandbys = (deps: ClusterSideDeps, { standby }: JoinTokenRow, { name, versions }: Joiner): void => {
  const members = deps.members?.() ?? [];
  if (!standby && !members.some(({ role }) => role === 'standby')) return;
  const why = whyNoStandbyWith([{ name, etcdVersion: versions.etcd }]) ?? (standby ? whyNoStandby(members) : null);
  if (why !== null) throw new AppError('JOIN_VERSION_INCOMPATIBLE', { message: why });
};

const requireUnique = (members: readonly EtcdMember[], joiner: Joiner): void => {
  if (members.some((member) => member.name === joiner.name))
    throw new AppError('JOIN_NAME_TAKEN', { message: `the cluster already has a member named ${joiner.name}` });
  if (members.some((member) => !isUnstartedLearner(member) && member.peerUrls.includes(joiner.peerUrl)))
    throw new AppError('JOIN_PEER_URL_TAKEN', {
      message: `another member of the cluster already uses the peer URL ${joiner.peerUrl}`,
    });
};

type Asking = { readonly stored: Stored<JoinRecord>; readonly joiner: Joiner; readonly members: readonly EtcdMember[] };

/** Resolves to the revision of the admission key as it was judged, 0 without one. Throws JOIN_QUEUED unless it is this join's turn; keeps its reservation alive meanwhile. */
const requireTurn = async (
  deps: ClusterSideDeps,
  { stored, joiner, members }: Asking,
  signal: AbortSignal,
): Promise<bigint> => {
  // Before the records: whoever is admitted after this has changed the key, and whoever was before is among them.
  const holder = await deps.joins.admitted({ signal });
  const { records } = await deps.joins.list({ signal });
  const scene = sceneOf(deps, members, records);
  const ahead = aheadOf(records, joiner);
  const comesWithThem = ahead.every((join) => makesRoom(join, scene.nowMs)) && takesSeveralLearners(scene, joiner);
  if (ahead.length === 0 || comesWithThem) return holder?.modRevision ?? 0n;
  // Written back with a fresh lease: a joiner that asks for its turn is alive.
  if (Math.abs(scene.nowMs - stored.value.updatedAtMs) >= RENEW_MS)
    await deps.joins.reserve({ ...stored.value, updatedAtMs: scene.nowMs }, stored, { signal });
  const position = ahead.length + 1;
  throw new AppError('JOIN_QUEUED', {
    message: `waiting for another replica to finish joining (position ${position} in the queue)`,
    data: { position },
  });
};

const sceneOf = (
  deps: ClusterSideDeps,
  members: readonly EtcdMember[],
  records: readonly Stored<JoinRecord>[],
): JoinScene => ({
  nowMs: deps.clock.now(),
  memberIds: members.map(({ id }) => id.toString(16)),
  seen: deps.members?.() ?? [],
  joins: records.map(({ value }) => value),
});

/**
 * Throws JOIN_QUEUED while there is a learner, unless its etcd runs and all members take several. One that is yet to start was given a list of members, and
 * would not start with another.
 */
const requireRoom = async (
  deps: ClusterSideDeps,
  { joiner, members }: Omit<Asking, 'stored'>,
  signal: AbortSignal,
): Promise<void> => {
  const learners = members.filter(({ isLearner, isStandby }) => isLearner && !isStandby);
  if (learners.length === 0) return;
  const scene = sceneOf(deps, members, (await deps.joins.list({ signal })).records);
  const runs = (learner: EtcdMember) =>
    scene.joins.some((join) => join.phase === 'catching-up' && isMemberOf(join, learner));
  if (!learners.every(runs) || !takesSeveralLearners(scene, joiner))
    throw new AppError('JOIN_QUEUED', { message: 'waiting for another learner to finish joining the cluster' });
};

/** Adds the learner, or finds the one that an interrupted try added. The record says "admitted" before etcd hears of it. */
const addLearner = async (
  deps: ClusterSideDeps,
  stored: Stored<JoinRecord>,
  signal: AbortSignal,
): Promise<{ record: JoinRecord; members: readonly EtcdMember[] }> => {
  const record = stored.value;
  const members = await deps.etcd.memberList({ signal });
  const present = members.find((member) => isMemberOf(record, member));
  if (record.memberId !== null && present) return { record, members };
  if (record.memberId !== null) throw await takeBackRemoved(deps, record, signal);
  if (!present) await requireRoom(deps, { joiner: record.joiner, members }, signal);
  const member = present ?? (await addMember(deps, record.joiner.peerUrl, signal));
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
  return { record: added, members: present ? members : [...members, member] };
};

/** etcd makes the id of a member from its URL and the second: in the second of its removal the new one would be the removed one. */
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

/** Somebody removed the learner: the join is over, and its use is given back now rather than when the membership loop finds it. */
const takeBackRemoved = async (deps: ClusterSideDeps, record: JoinRecord, signal: AbortSignal): Promise<AppError> => {
  const undoneReason = `learner ${record.memberId} was removed`;
  await undoJoin(deps, { joinId: record.id, reason: undoneReason }, signal);
  return new AppError('JOIN_NOT_ACTIVE', {
    message: 'the joining learner was removed from the cluster',
    data: { undoneReason },
  });
};

type ReservationFacts = {
  tokenId: string;
  from: string;
  nowMs: number;
  phase: 'reserved' | 'checked';
  stored: Stored<JoinRecord> | null;
  checks: PrepareResponse['checks'];
};

const reservation = (joiner: Joiner, facts: ReservationFacts): JoinRecord => ({
  v: 1,
  id: joiner.joinId,
  phase: facts.phase,
  joiner,
  tokenId: facts.tokenId,
  from: facts.from,
  startedAtMs: facts.stored?.value.startedAtMs ?? facts.nowMs,
  updatedAtMs: facts.nowMs,
  admittedAtMs: null,
  memberId: null,
  appliedIndex: null,
  leaderIndexAtStart: null,
  progressedAtMs: facts.nowMs,
  undoneReason: null,
  checks: facts.checks,
});

const withReport = (
  record: JoinRecord,
  report: ProgressRequest,
  facts: { nowMs: number; leaderIndex: bigint | null },
): JoinRecord => {
  const grew = report.appliedIndex !== null && BigInt(report.appliedIndex) > BigInt(record.appliedIndex ?? '0');
  const isNewPhase = record.phase === 'learner-added' || (record.phase === 'started' && report.phase === 'catching-up');
  return {
    ...record,
    phase: isNewPhase ? report.phase : record.phase,
    appliedIndex: grew ? report.appliedIndex : record.appliedIndex,
    leaderIndexAtStart: record.leaderIndexAtStart ?? facts.leaderIndex?.toString() ?? null,
    updatedAtMs: facts.nowMs,
    progressedAtMs: grew || isNewPhase ? facts.nowMs : record.progressedAtMs,
  };
};

const isWorthWriting = (before: JoinRecord, after: JoinRecord): boolean =>
  before.phase !== after.phase ||
  (after.appliedIndex !== before.appliedIndex && after.updatedAtMs - before.updatedAtMs >= PROGRESS_WRITE_MS);
