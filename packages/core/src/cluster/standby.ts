/**
 * Standbys: learners that are kept. Whether a cluster can have one, what it costs a voter to become one, and when one takes the place of a voter. Pure.
 *
 * etcd has no way from voter to learner: a voter that is demoted is removed, and joins again.
 */
import { formatDuration } from '../config/duration';
import type { Duties, Standby } from './duties';
import { isUp, type Member } from './member';
import { inNaturalOrder } from './natural-order';
import { previewRemoval, type RemovalVerdict } from './preview-change';
import { toQuorumMember } from './quorum';

/** The leader sends each of them every write. */
export const MAX_STANDBYS = 8;
/** What every etcd is told. The same on all of them: each judges for itself whether one more learner is added. */
export const MAX_LEARNERS = 16;
/** A restart, an upgrade or a slow disk is no death. */
export const REPLACES_AFTER_MS = { min: 10_000, max: 7 * 86_400_000 } as const;

type Versions = Pick<Member, 'name' | 'etcdVersion'>;

/** Why these replicas cannot be in one cluster with a standby; null: they can. Versions that are not known do not count. */
export const whyNoStandbyWith = (replicas: readonly Versions[]): string | null => {
  const oneLearner = replicas.find(({ etcdVersion }) => etcdVersion !== null && inNaturalOrder(etcdVersion, '3.6') < 0);
  if (oneLearner !== undefined)
    return `Standby replicas require etcd 3.6 or newer, but ${oneLearner.name} runs ${oneLearner.etcdVersion}. That version allows only one learner, so a standby would block all other joins.`;
  return null;
};

/** Why this cluster cannot have one more standby; null: it can. */
export const whyNoStandby = (members: readonly Member[]): string | null =>
  members.filter(({ role }) => role === 'standby').length >= MAX_STANDBYS
    ? `A cluster can have at most ${MAX_STANDBYS} standby replicas.`
    : whyNoStandbyWith(members);

/**
 * What taking the vote of this member would leave; the verdict is that of its removal.
 *
 * @throws AppError MEMBER_NOT_FOUND
 */
export const previewDemotion = (members: readonly Member[], member: Member): RemovalVerdict => {
  const { before, after, verdict, reasons } = previewRemoval(members.map(toQuorumMember), member.id);
  const what = [
    ...(member.isLeader ? ['Leadership is transferred to another voter before the demotion.'] : []),
    `The etcd member is removed, and the replica automatically rejoins as a standby ${isUp(member) ? 'within a minute' : 'if it comes back online within a day'}. It then copies all data again.`,
    ...(after.voters % 2 === 0 ? [`${after.voters} voters tolerate no more failures than ${after.voters - 1}.`] : []),
  ];
  return { before, after, verdict, reasons, consequences: verdict === 'refused' ? reasons : [...reasons, ...what] };
};

/** The duties with this standby as it is said, and else as it was; null: without it. A standby is neither preferred nor a witness. */
export const withStandby = (duties: Duties, name: string, change: Partial<Omit<Standby, 'name'>> | null): Duties => {
  const { standbys = [] } = duties;
  const others = standbys.filter((one) => one.name !== name);
  if (change === null) return { ...duties, standbys: others };
  const before = standbys.find((one) => one.name === name) ?? {
    name,
    memberId: null,
    replacesAfterMs: null,
    demotedAtMs: null,
  };
  const leading = typeof change.memberId === 'string' && {
    preferred: duties.preferred === name ? null : duties.preferred,
    witnesses: duties.witnesses.filter((one) => one !== name),
  };
  return { ...duties, ...leading, standbys: [...others, { ...before, ...change }] };
};

/** What a standby does about dead voters, to follow "it". */
export const describeReplacing = (afterMs: number | null): string =>
  afterMs === null
    ? 'does not replace failed voters automatically'
    : `automatically replaces a voter that has been unreachable for ${formatDuration(afterMs)}`;

export type StandbyView = {
  /** With the roles that the cluster has just confirmed. */
  readonly members: readonly Member[];
  readonly standbys: readonly Standby[];
  readonly nowMs: number;
  /** Since when this replica looks: of the time before it knows nothing. */
  readonly sinceMs: number;
  readonly maxLagEntries: number;
};

export type StandbyStep =
  /** It gets a vote, since this voter is away. */
  | { readonly kind: 'promote'; readonly standby: Member; readonly away: Member }
  /** It has got its vote: the voter that is away loses its own. */
  | { readonly kind: 'replace'; readonly standby: Member; readonly away: Member }
  /** It was to lose its vote, and still has it. */
  | { readonly kind: 'remove'; readonly away: Member }
  /** It votes, and stands by no more. `hasStoodBy` false: its demotion came to nothing, or it has joined anew as a voter. */
  | { readonly kind: 'forget'; readonly name: string; readonly hasStoodBy: boolean };

/** Between the note of a demotion and the removal, with all its tries. */
const DEMOTION_MS = 120_000;

/** What the leader does next about standbys; null: nothing. The vote is given before one is taken: whoever dies in between leaves one voter too many, never too few. */
export const planStandbys = (view: StandbyView): StandbyStep | null => {
  const { members, standbys, nowMs } = view;
  const present = standbys.flatMap((entry) =>
    members.flatMap((member) => (member.name === entry.name ? [{ entry, member }] : [])),
  );
  const left = present.find(
    ({ entry, member }) => entry.demotedAtMs !== null && member.role === 'voter' && isGone(member, view.nowMs),
  );
  if (left !== undefined) return { kind: 'remove', away: left.member };
  const voting = present.find(
    ({ entry, member }) =>
      member.role === 'voter' && nowMs - (entry.demotedAtMs ?? Number.NEGATIVE_INFINITY) > DEMOTION_MS,
  );
  if (voting !== undefined) {
    const hasStoodBy = voting.entry.memberId === voting.member.id;
    const away = hasStoodBy ? awayFor(view, voting.entry) : undefined;
    return away === undefined || away === voting.member
      ? { kind: 'forget', name: voting.entry.name, hasStoodBy }
      : { kind: 'replace', standby: voting.member, away };
  }
  const fit = present.filter(
    ({ member }) => member.role === 'standby' && whyNoVote(member, view.maxLagEntries) === null,
  );
  for (const { entry, member } of fit.sort((a, b) => (a.entry.replacesAfterMs ?? 0) - (b.entry.replacesAfterMs ?? 0))) {
    const away = awayFor(view, entry);
    if (away !== undefined) return { kind: 'promote', standby: member, away };
  }
  return null;
};

/** Why this standby cannot have a vote now; null: it can. */
export const whyNoVote = ({ phase, lagEntries }: Member, maxLagEntries: number): string | null => {
  if (phase === 'slow') return 'the replica is responding slowly, and promoting it would put quorum at risk';
  if (phase !== 'ready' || lagEntries === null)
    return 'the replica is unreachable, and promoting it would put quorum at risk';
  return lagEntries > maxLagEntries
    ? `the replica is ${lagEntries} log entries behind the leader (the limit is ${maxLagEntries})`
    : null;
};

const isGone = ({ phase, lastContactAt }: Member, nowMs: number): boolean =>
  phase === 'unreachable' && (lastContactAt === null || nowMs - Date.parse(lastContactAt) >= REPLACES_AFTER_MS.min);

/** Whoever is under maintenance is expected back. */
const awayFor = ({ members, nowMs, sinceMs }: StandbyView, { replacesAfterMs }: Standby): Member | undefined =>
  members.find(({ role, phase, maintenance, lastContactAt }) => {
    const heardAtMs = Math.max(sinceMs, lastContactAt === null ? 0 : Date.parse(lastContactAt));
    return (
      replacesAfterMs !== null &&
      role === 'voter' &&
      phase === 'unreachable' &&
      maintenance === null &&
      nowMs - heardAtMs >= replacesAfterMs
    );
  });
