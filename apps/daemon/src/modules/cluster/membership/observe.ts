// Reads the state that the membership planner needs: etcd's members, the join records and each learner's progress.

import { isJoinLive } from '@quorate/core/cluster/join-saga';
import type { MembershipView, PlannedLearner } from '@quorate/core/cluster/membership-plan';
import { type ConcurrentJoinView, findPromotionDelay } from '@quorate/core/join/concurrent-joins';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Stored } from '../../../platform/store/records';
import type { JoinsStore } from '../join/store';

/** The latest status that another replica reported. `appliedIndex` is null if it is unknown. */
export type Contact = { readonly appliedIndex: bigint | null; readonly isUp: boolean };

export type ObserveDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'status'>;
  readonly joins: Pick<JoinsStore, 'list'>;
  readonly clock: Pick<Clock, 'now'>;
  /** Returns the health observer's data for a hex member ID, or null if there is none. */
  readonly getContact: (memberId: string) => Contact | null;
  /**
   * Returns the latest progress report of a join, which may be more recent than the join record. Returns null if the
   * joining host reports to another replica.
   */
  readonly getJoinReport: (
    joinId: string,
  ) => { readonly appliedIndex: bigint | null; readonly atMs: number; readonly servedAtMs?: number | null } | null;
  /** Returns the members as last observed, with their versions. */
  readonly members?: () => ConcurrentJoinView['seen'];
  /** Returns the time, in Unix milliseconds, at which this replica first saw a learner that has no join record. */
  readonly firstSeenMs: (memberId: string) => number;
};

export type Observation = {
  readonly view: MembershipView;
  readonly joins: readonly Stored<JoinRecord>[];
  /** Unfinished joins whose member is already a voter or a standby. Only their records remain to be updated. */
  readonly settled: readonly Stored<JoinRecord>[];
};

/**
 * Reads the members, joins and log indexes without changing anything. The reads are linearizable, so the function
 * throws if there is no quorum.
 */
export const observeMembership = async (deps: ObserveDeps, signal: AbortSignal): Promise<Observation> => {
  const [members, status] = await Promise.all([deps.etcd.memberList({ signal }), deps.etcd.status({ signal })]);
  // Read the joins after the members. Otherwise a standby's join could be missed, and its learner would be promoted.
  const { records } = await deps.joins.list({ signal });
  const hexId = (member: EtcdMember) => member.id.toString(16);
  const admitted = records.filter(({ value }) => value.admittedAtMs !== null && isJoinLive(value.phase));
  const findMember = (record: JoinRecord) => members.find((member) => hexId(member) === record.memberId);
  const nowMs = deps.clock.now();
  const joinView: ConcurrentJoinView = {
    nowMs,
    memberIds: members.map(hexId),
    seen: deps.members?.() ?? [],
    joins: records.map(({ value }) => value),
  };
  const view: MembershipView = {
    nowMs,
    hasLeader: status.leaderId !== 0n,
    leaderAppliedIndex: estimateLeaderIndex(deps, status),
    members: members.map((member) => ({
      id: hexId(member),
      name: member.name,
      role: toRole(member),
      up: member.id === status.memberId || (deps.getContact(hexId(member))?.isUp ?? false),
    })),
    learners: members
      .filter((member) => member.isLearner && !member.isStandby)
      .map((member) => describeLearner(deps, member, joinView)),
    orphanedJoins: admitted
      .filter(({ value }) => !findMember(value))
      .map(({ value }) => ({ joinId: value.id, admittedAtMs: value.admittedAtMs ?? nowMs, memberId: value.memberId })),
  };
  return {
    view,
    joins: records,
    settled: admitted.filter(({ value }) => findMember(value)?.isLearner === false || findMember(value)?.isStandby),
  };
};

/**
 * Estimates the leader's index from the leader's latest report and the local log index, which is a lower bound. Returns
 * null if there is no leader.
 */
const estimateLeaderIndex = (deps: ObserveDeps, status: Awaited<ReturnType<EtcdClient['status']>>): bigint | null => {
  if (status.leaderId === 0n) return null;
  const reported = deps.getContact(status.leaderId.toString(16))?.appliedIndex ?? null;
  // Every voter's log follows the leader's log, so the larger index is the more accurate one.
  return reported !== null && reported > status.raftIndex ? reported : status.raftIndex;
};

/**
 * Finds the join that added a learner, by member ID if one was recorded. After an interrupted admission, only the peer
 * URL is known. Older joins of the same host can have the same URL, so a live join is preferred.
 */
const findJoinOfLearner = (joins: readonly JoinRecord[], member: EtcdMember): JoinRecord | undefined => {
  const byUrl = joins.filter(
    (value) => value.memberId === null && value.admittedAtMs !== null && member.peerUrls.includes(value.joiner.peerUrl),
  );
  return (
    joins.find((value) => value.memberId === member.id.toString(16)) ??
    byUrl.find((value) => isJoinLive(value.phase)) ??
    byUrl[0]
  );
};

const toRole = ({ isStandby, isLearner }: EtcdMember): 'standby' | 'learner' | 'voter' => {
  if (isStandby) return 'standby';
  return isLearner ? 'learner' : 'voter';
};

const describeLearner = (deps: ObserveDeps, member: EtcdMember, joinView: ConcurrentJoinView): PlannedLearner => {
  const memberId = member.id.toString(16);
  const record = findJoinOfLearner(joinView.joins, member);
  const report = record ? deps.getJoinReport(record.id) : null;
  const indexes = [
    record?.appliedIndex ? BigInt(record.appliedIndex) : null,
    deps.getContact(memberId)?.appliedIndex ?? null,
    report?.appliedIndex ?? null,
  ];
  const appliedIndex = indexes.reduce<bigint | null>(
    (best, index) => (index !== null && (best === null || index > best) ? index : best),
    null,
  );
  return {
    memberId,
    peerUrl: member.peerUrls[0] ?? '',
    joinId: record?.id ?? null,
    phase: record?.phase ?? null,
    appliedIndex,
    // A report may be based on etcd's log output, before the joining host's client port opens.
    appliedIndexIsLowerBound: (deps.getContact(memberId)?.appliedIndex ?? null) === null,
    addedAtMs: record?.admittedAtMs ?? deps.firstSeenMs(memberId),
    progressedAtMs: Math.max(record?.progressedAtMs ?? 0, report?.atMs ?? 0),
    delayReason: record ? findPromotionDelay(joinView, record, report?.servedAtMs ?? null) : null,
  };
};
