/**
 * Decides the order of hosts that compete for the uses of a join token or wait for admission. The host with the oldest
 * join record goes first.
 */

import { isJoinLive } from '@quorate/core/cluster/join-saga';
import { AppError } from '@quorate/core/errors/app-error';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { Joiner } from '@quorate/core/join/wire';
import { pluralize } from '@quorate/core/text/format';
import type { Stored } from '../../../platform/store/records';
import type { JoinsStore } from './store';
import type { JoinTokenRecord } from './tokens-store';

type QueueDeps = { readonly joins: Pick<JoinsStore, 'list'> };

/**
 * Returns whether the record is another host's reservation whose checks have passed. A host that retries with a new
 * join ID (with another name, or after `--check-only`) has the same key and must not wait for itself.
 */
export const isCompetingReservation = (record: JoinRecord, joiner: Joiner): boolean =>
  record.phase === 'checked' &&
  record.admittedAtMs === null &&
  record.id !== joiner.joinId &&
  record.joiner.publicKeySha256 !== joiner.publicKeySha256;

/**
 * Checks that the token has a use left for this host. A use is taken if it was consumed or if another host reserved it
 * earlier, so exactly one of two concurrent hosts gets the last use.
 *
 * @throws AppError `JOIN_TOKEN_EXHAUSTED` if no use is left.
 */
export const requireFreeUse = async (
  deps: QueueDeps,
  { token, joiner }: { token: JoinTokenRecord; joiner: Joiner },
  signal: AbortSignal,
): Promise<void> => {
  if (token.uses.some((use) => use.joinId === joiner.joinId)) return;
  const { records } = await deps.joins.list({ signal });
  const ownRecord = records.find(({ value }) => value.id === joiner.joinId);
  const reserved = records.filter(
    ({ value, createRevision }) =>
      value.tokenId === token.id &&
      isCompetingReservation(value, joiner) &&
      (ownRecord === undefined || createRevision < ownRecord.createRevision),
  );
  if (token.uses.length + reserved.length < token.maxUses) return;
  const holders = [
    ...token.uses.map((use) => use.memberName),
    ...reserved.map(({ value }) => `${value.joiner.name} (reserved)`),
  ];
  throw new AppError('JOIN_TOKEN_EXHAUSTED', {
    message: `the join token has reached its limit of ${pluralize(token.maxUses, 'use')}; used by ${holders.join(', ')}`,
    data: { tokenId: token.id, maxUses: token.maxUses },
  });
};

/** Returns the host's position in the join queue. Position 1 means that no other join is ahead. */
export const positionInQueue = async (deps: QueueDeps, joiner: Joiner, signal: AbortSignal): Promise<number> =>
  findJoinsAhead((await deps.joins.list({ signal })).records, joiner).length + 1;

/**
 * Returns the joins ahead of this one: admitted joins that are unfinished, and older reservations whose checks passed.
 */
export const findJoinsAhead = (records: readonly Stored<JoinRecord>[], joiner: Joiner): readonly JoinRecord[] => {
  const ownRecord = records.find(({ value }) => value.id === joiner.joinId);
  if (ownRecord && ownRecord.value.admittedAtMs !== null) return [];
  const ahead = records.filter(({ value, createRevision }) => {
    if (value.admittedAtMs !== null) return isJoinLive(value.phase);
    return (
      isCompetingReservation(value, joiner) && (ownRecord === undefined || createRevision < ownRecord.createRevision)
    );
  });
  return ahead.map(({ value }) => value);
};
