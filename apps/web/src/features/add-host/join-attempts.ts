/**
 * Determines which hosts have used a join token and what happened to each of them. The result combines the live cluster
 * status, the token's recorded uses, and the joins that this page saw earlier.
 */

import type { AdoptState } from '@quorate/core/api/adopt';
import type { JoinToken } from '@quorate/core/api/join-tokens';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import type { Member } from '@quorate/core/cluster/member';
import { hasFailedChecks } from '../../components/describe-join';

/**
 * The outcome of a join attempt.
 *
 * - `joining`: The join is in progress.
 * - `rejected`: A preflight check failed. No use of the token was consumed.
 * - `member`: The host is a member of the cluster.
 * - `removed`: The host joined but is no longer a member.
 * - `failed`: The join was aborted or rolled back.
 */
type Outcome = 'joining' | 'rejected' | 'member' | 'removed' | 'failed';

/** One host's attempt to join with a token. */
export type JoinAttempt = {
  readonly joinId: string;
  readonly name: string;
  readonly outcome: Outcome;
  /** The last known progress, or null if the page was opened after the join had finished. */
  readonly join: JoinProgress | null;
  /** The use of the token that this join consumed, or null. */
  readonly use: JoinToken['uses'][number] | null;
  /** The reason why the join failed, if the cluster knows it. */
  readonly error: AdoptState['error'];
};

type JoinSources = {
  readonly tokenId: string;
  readonly joins: readonly JoinProgress[];
  /** The hosts that are part of the cluster. */
  readonly members: readonly Pick<Member, 'name'>[];
  /** The recorded uses of the token. Empty until the token has loaded. */
  readonly uses: JoinToken['uses'];
  /** The latest state of each join that this page has seen. */
  readonly seen: readonly JoinProgress[];
  /** The cluster's report on the most recent join with this token. */
  readonly lastJoin: AdoptState | undefined;
};

/**
 * Lists the hosts that used a token: completed joins first, then joins in progress, then failed joins. A host that
 * failed and retried is listed once, in its current state.
 */
export const listJoinAttempts = ({
  tokenId,
  joins,
  members,
  uses,
  seen: seenJoins,
  lastJoin,
}: JoinSources): JoinAttempt[] => {
  const live = joins.filter((join) => join.tokenId === tokenId);
  const findUse = (joinId: string) => uses.find((use) => use.joinId === joinId) ?? null;
  const inProgress = live.map(
    (join): JoinAttempt => ({
      ...identifyJoin(join),
      outcome: hasFailedChecks(join) ? 'rejected' : 'joining',
      use: findUse(join.joinId),
      error: null,
    }),
  );
  const listedIds = new Set(live.map(({ joinId }) => joinId));
  const completed = uses
    .filter(({ joinId }) => !listedIds.has(joinId))
    .map((use): JoinAttempt => {
      const join = seenJoins.find(({ joinId }) => joinId === use.joinId) ?? null;
      const isMember = members.some(({ name }) => name === use.memberName);
      return {
        joinId: use.joinId,
        name: use.memberName,
        outcome: isMember ? 'member' : 'removed',
        join,
        use,
        error: null,
      };
    });
  for (const { joinId } of completed) listedIds.add(joinId);
  const stopped = seenJoins
    .filter((join) => join.tokenId === tokenId && !listedIds.has(join.joinId))
    .map(
      (join): JoinAttempt => ({
        ...identifyJoin(join),
        outcome: hasFailedChecks(join) ? 'rejected' : 'failed',
        use: null,
        error: findJoinError(lastJoin, join.name),
      }),
    );
  const current = [...completed, ...inProgress];
  const failed = [...stopped, ...listEarlierFailure(lastJoin)].filter(
    (attempt) => !current.some(({ name }) => name === attempt.name),
  );
  const attempts = [
    ...current,
    ...failed.filter((attempt, index) => failed.findIndex(({ name }) => name === attempt.name) === index),
  ];
  return attempts.filter((attempt) => !attempts.some((other) => isSupersededBy(attempt, other)));
};

/** Returns whether `other` is a retry of the failed attempt, by the same host under a different name. */
const isSupersededBy = (attempt: JoinAttempt, other: JoinAttempt): boolean =>
  (attempt.outcome === 'rejected' || attempt.outcome === 'failed') &&
  (other.outcome === 'joining' || other.outcome === 'member') &&
  attempt.join !== null &&
  attempt.join.peerUrl === other.join?.peerUrl;

/**
 * Merges the token's current joins into `seenJoins`, which also keeps finished joins. Returns `seenJoins` itself
 * if nothing changed.
 */
export const rememberJoins = (
  seenJoins: readonly JoinProgress[],
  joins: readonly JoinProgress[],
  tokenId: string,
): readonly JoinProgress[] => {
  const live = joins.filter((join) => join.tokenId === tokenId);
  const hasChanged = live.some(
    (join) => seenJoins.find(({ joinId }) => joinId === join.joinId)?.updatedAt !== join.updatedAt,
  );
  return hasChanged
    ? [...seenJoins.filter(({ joinId }) => !live.some((join) => join.joinId === joinId)), ...live]
    : seenJoins;
};

const identifyJoin = (join: JoinProgress): Pick<JoinAttempt, 'joinId' | 'name' | 'join'> => ({
  joinId: join.joinId,
  name: join.name,
  join,
});

const findJoinError = (lastJoin: AdoptState | undefined, name: string): AdoptState['error'] =>
  lastJoin?.phase === 'failed' && lastJoin.name === name ? lastJoin.error : null;

/** Returns the token's last join if it failed, which covers a failure from before the page was opened. */
const listEarlierFailure = (lastJoin: AdoptState | undefined): JoinAttempt[] =>
  lastJoin?.phase === 'failed' && lastJoin.name !== null
    ? [
        {
          joinId: lastJoin.tokenId,
          name: lastJoin.name,
          outcome: 'failed',
          join: null,
          use: null,
          error: lastJoin.error,
        },
      ]
    : [];
