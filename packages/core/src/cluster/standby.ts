/**
 * The rules for standbys, which are permanent etcd learners: whether a cluster can have one, what a demotion means, and
 * when a standby replaces a failed voter.
 *
 * etcd cannot turn a voter into a learner, so a demoted voter is removed and then rejoins.
 */
import { formatDuration } from '../text/duration';
import { compareNatural } from '../text/natural-order';
import type { Duties, Standby } from './duties';
import { isUp, type Member } from './member';
import { previewRemoval, type RemovalVerdict } from './preview-change';
import { toQuorumMember } from './quorum';

/** The number of standbys is limited because the leader sends every write to each of them. */
export const MAX_STANDBYS = 8;
/**
 * The learner limit passed to etcd. It must be equal on all members, because each member decides independently whether
 * to accept another learner.
 */
export const MAX_LEARNERS = 16;
/**
 * The allowed delay before a standby replaces a voter. The minimum keeps a restart, an upgrade or a slow disk from
 * counting as a failure.
 */
export const REPLACES_AFTER_MS = { min: 10_000, max: 7 * 86_400_000 } as const;

type Versions = Pick<Member, 'name' | 'etcdVersion'>;

/**
 * Returns the reason why these replicas' etcd versions do not support a standby, or null if they do. Unknown versions
 * are ignored.
 */
export const findStandbyVersionBlocker = (replicas: readonly Versions[]): string | null => {
  const tooOld = replicas.find(({ etcdVersion }) => etcdVersion !== null && compareNatural(etcdVersion, '3.6') < 0);
  if (tooOld !== undefined)
    return `Standby replicas require etcd 3.6 or newer, but ${tooOld.name} runs ${tooOld.etcdVersion}. That version allows only one learner, so a standby would block all other joins.`;
  return null;
};

/** Returns the reason why the cluster cannot have another standby, or null if it can. */
export const findStandbyBlocker = (members: readonly Member[]): string | null =>
  members.filter(({ role }) => role === 'standby').length >= MAX_STANDBYS
    ? `A cluster can have at most ${MAX_STANDBYS} standby replicas.`
    : findStandbyVersionBlocker(members);

/**
 * Previews the demotion of a voter to a standby. The verdict is the same as for removing the voter.
 *
 * @throws AppError `MEMBER_NOT_FOUND` if `member` is not in `members`.
 */
export const previewDemotion = (members: readonly Member[], member: Member): RemovalVerdict => {
  const { before, after, verdict, reasons } = previewRemoval(members.map(toQuorumMember), member.id);
  const effects = [
    ...(member.isLeader ? ['Leadership is transferred to another voter before the demotion.'] : []),
    `The etcd member is removed, and the replica automatically rejoins as a standby ${isUp(member) ? 'within a minute' : 'if it comes back online within a day'}. It then copies all data again.`,
    ...(after.voters % 2 === 0 ? [`${after.voters} voters tolerate no more failures than ${after.voters - 1}.`] : []),
  ];
  return { before, after, verdict, reasons, consequences: verdict === 'refused' ? reasons : [...reasons, ...effects] };
};

/**
 * Returns the member settings with `change` merged into the named standby's entry, or with the entry removed if
 * `change` is null. A standby that gets a member ID stops being the preferred leader or a witness.
 */
export const withStandby = (duties: Duties, name: string, change: Partial<Omit<Standby, 'name'>> | null): Duties => {
  const { standbys = [] } = duties;
  const others = standbys.filter((entry) => entry.name !== name);
  if (change === null) return { ...duties, standbys: others };
  const before = standbys.find((entry) => entry.name === name) ?? {
    name,
    memberId: null,
    replacesAfterMs: null,
    demotedAtMs: null,
  };
  const leadershipReset = typeof change.memberId === 'string' && {
    preferred: duties.preferred === name ? null : duties.preferred,
    witnesses: duties.witnesses.filter((entry) => entry !== name),
  };
  return { ...duties, ...leadershipReset, standbys: [...others, { ...before, ...change }] };
};

/** Describes whether a standby replaces failed voters. The text follows a subject, as in "The standby …". */
export const describeReplacementPolicy = (afterMs: number | null): string =>
  afterMs === null
    ? 'does not replace failed voters automatically'
    : `automatically replaces a voter that has been unreachable for ${formatDuration(afterMs)}`;

export type StandbyView = {
  /** The members, with roles that the cluster has just confirmed. */
  readonly members: readonly Member[];
  readonly standbys: readonly Standby[];
  readonly nowMs: number;
  /** When this replica started monitoring the members. Earlier downtime is not counted. */
  readonly sinceMs: number;
  readonly maxLagEntries: number;
};

export type StandbyStep =
  /** Promote the standby, because the voter `lostVoter` is unreachable. */
  | { readonly kind: 'promote'; readonly standby: Member; readonly lostVoter: Member }
  /** The standby has been promoted. Now remove the unreachable voter `lostVoter`. */
  | { readonly kind: 'replace'; readonly standby: Member; readonly lostVoter: Member }
  /** Finish a demotion whose unreachable voter is still a member. */
  | { readonly kind: 'remove'; readonly lostVoter: Member }
  /**
   * Delete the standby entry, because the member is a voter. `wasStandby` is false if its demotion failed or it
   * rejoined as a voter.
   */
  | { readonly kind: 'forget'; readonly name: string; readonly wasStandby: boolean };

/** The longest time between recording a demotion and removing the member, including retries. */
const DEMOTION_TIMEOUT_MS = 120_000;

/**
 * Returns the leader's next action for standbys, or null if there is none. A standby is promoted before the failed
 * voter is removed, so a crash between the two steps leaves one voter too many instead of too few.
 */
export const planStandbys = (view: StandbyView): StandbyStep | null => {
  const { members, standbys, nowMs } = view;
  const present = standbys.flatMap((entry) =>
    members.flatMap((member) => (member.name === entry.name ? [{ entry, member }] : [])),
  );
  const unfinishedDemotion = present.find(
    ({ entry, member }) =>
      entry.demotedAtMs !== null && member.role === 'voter' && isLongUnreachable(member, view.nowMs),
  );
  if (unfinishedDemotion !== undefined) return { kind: 'remove', lostVoter: unfinishedDemotion.member };
  const voting = present.find(
    ({ entry, member }) =>
      member.role === 'voter' && nowMs - (entry.demotedAtMs ?? Number.NEGATIVE_INFINITY) > DEMOTION_TIMEOUT_MS,
  );
  if (voting !== undefined) {
    const wasStandby = voting.entry.memberId === voting.member.id;
    const failedVoter = wasStandby ? findReplaceableVoter(view, voting.entry) : undefined;
    return failedVoter === undefined || failedVoter === voting.member
      ? { kind: 'forget', name: voting.entry.name, wasStandby }
      : { kind: 'replace', standby: voting.member, lostVoter: failedVoter };
  }
  const promotable = present.filter(
    ({ member }) => member.role === 'standby' && findPromotionBlocker(member, view.maxLagEntries) === null,
  );
  for (const { entry, member } of promotable.sort(
    (a, b) => (a.entry.replacesAfterMs ?? 0) - (b.entry.replacesAfterMs ?? 0),
  )) {
    const failedVoter = findReplaceableVoter(view, entry);
    if (failedVoter !== undefined) return { kind: 'promote', standby: member, lostVoter: failedVoter };
  }
  return null;
};

/** Returns the reason why a standby cannot be promoted now, or null if it can. */
export const findPromotionBlocker = ({ phase, lagEntries }: Member, maxLagEntries: number): string | null => {
  if (phase === 'slow') return 'the replica is responding slowly, and promoting it would put quorum at risk';
  if (phase !== 'ready' || lagEntries === null)
    return 'the replica is unreachable, and promoting it would put quorum at risk';
  return lagEntries > maxLagEntries
    ? `the replica is ${lagEntries} log entries behind the leader (the limit is ${maxLagEntries})`
    : null;
};

const isLongUnreachable = ({ phase, lastContactAt }: Member, nowMs: number): boolean =>
  phase === 'unreachable' && (lastContactAt === null || nowMs - Date.parse(lastContactAt) >= REPLACES_AFTER_MS.min);

/**
 * Finds a voter that has been unreachable long enough for this standby to replace it. A voter in maintenance mode is
 * expected to return and is never replaced.
 */
const findReplaceableVoter = (
  { members, nowMs, sinceMs }: StandbyView,
  { replacesAfterMs }: Standby,
): Member | undefined =>
  members.find(({ role, phase, maintenance, lastContactAt }) => {
    const lastContactMs = Math.max(sinceMs, lastContactAt === null ? 0 : Date.parse(lastContactAt));
    return (
      replacesAfterMs !== null &&
      role === 'voter' &&
      phase === 'unreachable' &&
      maintenance === null &&
      nowMs - lastContactMs >= replacesAfterMs
    );
  });
