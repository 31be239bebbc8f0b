/** Who has come with an invitation, and what became of each: from the live status, the token's uses, and what this page has seen before. Pure. */
import type { JoinToken } from '@quorate/core/api/join-tokens';
import type { PullInState } from '@quorate/core/api/push-join';
import type { Member } from '@quorate/core/cluster/member';
import type { JoinProgress } from '@quorate/core/join/saga';
import { hasFailedChecks } from '../../components/describe-join';

/**
 * - `joining`: under way
 * - `refused`: its checks failed; nothing is spent
 * - `member`: it has become one
 * - `left`: it was one, and is gone
 * - `ended`: it went no further
 */
type Outcome = 'joining' | 'refused' | 'member' | 'left' | 'ended';

export type Arrival = {
  readonly joinId: string;
  readonly name: string;
  readonly outcome: Outcome;
  /** The last that was seen of it; null when this page came too late. */
  readonly join: JoinProgress | null;
  /** The spent use; null while none is. */
  readonly use: JoinToken['uses'][number] | null;
  /** Why it ended, where the cluster knows. */
  readonly error: PullInState['error'];
};

type Known = {
  readonly tokenId: string;
  readonly joins: readonly JoinProgress[];
  readonly members: readonly Pick<Member, 'name'>[];
  /** Of the token; empty while it has not been read. */
  readonly uses: JoinToken['uses'];
  /** Joins that this page has seen, the newest state of each. */
  readonly seen: readonly JoinProgress[];
  /** What the cluster says of the last join with this token. */
  readonly last: PullInState | undefined;
};

/** In the order in which they came. A host that failed and came again is shown once, as it is now. */
export const arrivalsOf = ({ tokenId, joins, members, uses, seen, last }: Known): Arrival[] => {
  const live = joins.filter((join) => join.tokenId === tokenId);
  const spentBy = (joinId: string) => uses.find((use) => use.joinId === joinId) ?? null;
  const under = live.map(
    (join): Arrival => ({
      ...identity(join),
      outcome: hasFailedChecks(join) ? 'refused' : 'joining',
      use: spentBy(join.joinId),
      error: null,
    }),
  );
  const known = new Set(live.map(({ joinId }) => joinId));
  const done = uses
    .filter(({ joinId }) => !known.has(joinId))
    .map((use): Arrival => {
      const join = seen.find(({ joinId }) => joinId === use.joinId) ?? null;
      const isMember = members.some(({ name }) => name === use.memberName);
      return {
        joinId: use.joinId,
        name: use.memberName,
        outcome: isMember ? 'member' : 'left',
        join,
        use,
        error: null,
      };
    });
  for (const { joinId } of done) known.add(joinId);
  const ended = seen
    .filter((join) => join.tokenId === tokenId && !known.has(join.joinId))
    .map(
      (join): Arrival => ({
        ...identity(join),
        outcome: hasFailedChecks(join) ? 'refused' : 'ended',
        use: null,
        error: errorOf(last, join.name),
      }),
    );
  const shown = [...done, ...under];
  const lost = [...ended, ...endedBefore(last)].filter((arrival) => !shown.some(({ name }) => name === arrival.name));
  const all = [
    ...shown,
    ...lost.filter((arrival, index) => lost.findIndex(({ name }) => name === arrival.name) === index),
  ];
  return all.filter((arrival) => !all.some((other) => isOvertakenBy(arrival, other)));
};

/** The same host, corrected, came again under another name. */
const isOvertakenBy = (arrival: Arrival, other: Arrival): boolean =>
  (arrival.outcome === 'refused' || arrival.outcome === 'ended') &&
  (other.outcome === 'joining' || other.outcome === 'member') &&
  arrival.join !== null &&
  arrival.join.peerUrl === other.join?.peerUrl;

/** The newest state of every join with the token, those that are under way no more included. */
export const rememberJoins = (
  seen: readonly JoinProgress[],
  joins: readonly JoinProgress[],
  tokenId: string,
): readonly JoinProgress[] => {
  const live = joins.filter((join) => join.tokenId === tokenId);
  const isNews = live.some((join) => seen.find(({ joinId }) => joinId === join.joinId)?.updatedAt !== join.updatedAt);
  return isNews ? [...seen.filter(({ joinId }) => !live.some((join) => join.joinId === joinId)), ...live] : seen;
};

const identity = (join: JoinProgress): Pick<Arrival, 'joinId' | 'name' | 'join'> => ({
  joinId: join.joinId,
  name: join.name,
  join,
});

const errorOf = (last: PullInState | undefined, name: string): PullInState['error'] =>
  last?.phase === 'failed' && last.name === name ? last.error : null;

/** A join that had ended when the page was opened. */
const endedBefore = (last: PullInState | undefined): Arrival[] =>
  last?.phase === 'failed' && last.name !== null
    ? [{ joinId: last.tokenId, name: last.name, outcome: 'ended', join: null, use: null, error: last.error }]
    : [];
