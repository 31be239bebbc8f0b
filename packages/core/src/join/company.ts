/**
 * Hosts that come together. etcd adds nobody until all voters have been connected for five seconds, and learners do not count: so a learner that runs waits with
 * its vote until the next host is a learner too. Pure. Why in this order: "Hosts that come together" in the design of the join room.
 */
import type { Member } from '../cluster/member';
import { whyNoStandbyWith } from '../cluster/standby';
import type { JoinRecord } from './join-record';
import { isJoinLive } from './saga';
import type { Joiner } from './wire';

export type JoinScene = {
  readonly nowMs: number;
  /** Of all members, as etcd lists them. */
  readonly memberIds: readonly string[];
  /** As they were last seen. */
  readonly seen: readonly Pick<Member, 'id' | 'name' | 'etcdVersion'>[];
  readonly joins: readonly JoinRecord[];
};

/** From its admission: no learner waits for others any longer, nor lets one in beside it. */
const TOGETHER_MS = 10_000;
/** A host that has not been heard of for so long is not waited for. Between its command and its daemon lie one or two. */
const AT_THE_DOOR_MS = 3_000;
/** Reports come every 150 ms, and each begins a round. */
const REPORT_HOLDS_MS = 500;

/** Whether every member, and this host, is known to put up with several learners. Each etcd judges for itself: one that refused the second would have other members than the rest. */
export const takesSeveralLearners = ({ memberIds, seen, joins }: JoinScene, joiner: Joiner): boolean => {
  const known = memberIds.flatMap((id) => {
    const join = joins.find(({ memberId, phase }) => memberId === id && isJoinLive(phase));
    return seen.find((one) => one.id === id && one.etcdVersion !== null) ?? (join ? toldBy(join.joiner) : []);
  });
  return known.length === memberIds.length && allTakeCompany([...known, toldBy(joiner)]);
};

const toldBy = ({ name, versions }: Joiner) => ({ name, etcdVersion: versions.etcd });

const allTakeCompany = (replicas: Parameters<typeof whyNoStandbyWith>[0]): boolean =>
  whyNoStandbyWith(replicas) === null;

/** Whether the next host may be admitted while this join is not over: its etcd runs, and it has only just come. */
export const makesRoom = (join: JoinRecord, nowMs: number): boolean =>
  join.phase === 'catching-up' && ageOf(join, nowMs) < TOGETHER_MS;

/**
 * Why the learner of this join gets no vote at this moment, for the sake of others; null: nothing of that kind holds it up. `servedAtMs`: when it last reported
 * to this replica that its etcd answers.
 *
 * One that has waited may have died meanwhile, and would count as in contact for ten seconds more: for so long only its own word since then gets it a vote.
 */
export const whyNotYet = (scene: JoinScene, join: JoinRecord, servedAtMs: number | null): string | null => {
  const { nowMs } = scene;
  const ageMs = ageOf(join, nowMs);
  if (ageMs >= 2 * TOGETHER_MS) return null;
  // By what the two said of themselves, which does not change: that a member is not known at this moment does not mean that nobody has waited.
  const company = scene.joins.filter(
    (other) =>
      other.id !== join.id &&
      nowMs - other.updatedAtMs <= ageMs + AT_THE_DOOR_MS &&
      allTakeCompany([toldBy(join.joiner), toldBy(other.joiner)]),
  );
  if (company.length === 0) return null;
  const next = company.find(
    ({ phase, updatedAtMs, joiner }) =>
      phase === 'checked' && nowMs - updatedAtMs <= AT_THE_DOOR_MS && takesSeveralLearners(scene, joiner),
  );
  if (next !== undefined && ageMs < TOGETHER_MS)
    return `${next.joiner.name} must be added before this learner is promoted, because etcd rejects new members for 5 seconds after a promotion`;
  const sinceMs = Math.max(nowMs - REPORT_HOLDS_MS, ...company.map(({ updatedAtMs }) => updatedAtMs));
  return servedAtMs !== null && servedAtMs >= sinceMs
    ? null
    : 'the learner joined together with other replicas and has not recently confirmed that its etcd is responding';
};

const ageOf = ({ admittedAtMs }: JoinRecord, nowMs: number): number =>
  admittedAtMs === null ? Number.POSITIVE_INFINITY : nowMs - admittedAtMs;
