/** Which replica takes a snapshot, or verifies one. Pure. */
import type { Snapshot } from '@quorate/core/api/backups';
import type { BackupState } from '@quorate/core/backup/catalogue';
import { lineFor } from '@quorate/core/backup/off-site';
import { isOffSite } from '@quorate/core/backup/off-site-place';
import { AppError } from '@quorate/core/errors/app-error';

export type ReplicaNow = {
  readonly name: string;
  readonly isReachable: boolean;
  readonly isLeader: boolean;
  readonly isStandby?: boolean;
};

/**
 * The replica that was asked for; else one that has a directory and is there, a follower sooner than the leader, one with backups enabled sooner
 * than one without, the one with most space. Throws BACKUP_DIR_UNUSABLE.
 */
export const chooseTaker = (
  states: readonly BackupState[],
  { replicas, wished }: { readonly replicas: readonly ReplicaNow[]; readonly wished: string | null },
): string => {
  const able = states.filter(({ policy }) => policy.dir !== '');
  if (wished !== null) {
    if (able.some(({ replica }) => replica === wished)) return wished;
    throw notReady(`replica ${wished} has not yet reported that it is ready to create backups${ableWords(able)}`);
  }
  const now = new Map(replicas.map((one) => [one.name, one]));
  const rank = ({ replica, policy }: BackupState): readonly number[] => [
    Number(now.get(replica)?.isStandby === true),
    Number(now.get(replica)?.isLeader === true),
    Number(!policy.enabled),
  ];
  const best = able
    .filter(({ replica }) => now.get(replica)?.isReachable === true)
    .toSorted((one, other) => compareRanks(rank(one), rank(other)) || (other.freeBytes ?? 0) - (one.freeBytes ?? 0))[0];
  if (best !== undefined) return best.replica;
  throw notReady(
    able.length === 0
      ? 'no replica has reported yet that it is ready to create backups'
      : `none of the replicas that can create backups is reachable${ableWords(able)}`,
  );
};

/** A replica that has a copy: the one that was asked for; else one that is there, whose copy is not verified yet if there is one. Throws NOT_FOUND. */
export const chooseCopy = ({ name, copies: all }: Snapshot, wished: string | null): string => {
  const copies = all.filter(({ replica }) => !isOffSite(replica));
  if (copies.length === 0) throw onlyOffSite(name, all);
  const having = copies.map(({ replica }) => replica).join(', ');
  if (wished !== null) {
    if (copies.some(({ replica }) => replica === wished)) return wished;
    throw new AppError('NOT_FOUND', {
      message: `replica ${wished} has no copy of backup ${name}; copies exist on: ${having}`,
      data: { name },
    });
  }
  const there = copies.filter(({ isReachable }) => isReachable);
  const best = there.find(({ verification }) => verification.state === 'not-yet') ?? there[0] ?? copies[0];
  return best?.replica ?? having;
};

/** The replica that brings it back: the one that was asked for, else the first that is there and knows the place where it lies. Throws NOT_FOUND, CONFLICT. */
export const chooseFetcher = (
  { name, copies }: Pick<Snapshot, 'name' | 'copies'>,
  {
    states,
    replicas,
    wished,
  }: {
    readonly states: readonly BackupState[];
    readonly replicas: readonly ReplicaNow[];
    readonly wished: string | null;
  },
): string => {
  const place = copies.find(({ replica }) => isOffSite(replica))?.replica;
  if (place === undefined)
    throw new AppError('NOT_FOUND', {
      message: `backup ${name} is not in the object store; copies exist only on: ${copies.map(({ replica }) => replica).join(', ')}`,
      data: { name },
    });
  const line = lineFor(place, states, (replica) => replicas.some((one) => one.name === replica && one.isReachable));
  const chosen = wished === null ? line[0] : line.find(({ replica }) => replica === wished);
  if (chosen !== undefined) return chosen.replica;
  const able = line.map(({ replica }) => replica).join(', ');
  throw new AppError('CONFLICT', {
    message: `${wished === null ? 'no reachable replica has access' : `replica ${wished} has no access`} to ${place}${able === '' ? '' : `; replicas with access: ${able}`}`,
    hint: 'Configure the object store for the whole cluster with "quorate backup policy set --s3-endpoint …" or on the Cluster backups page.',
    data: { name },
  });
};

/** What to do with a snapshot that no replica has any more. */
export const onlyOffSite = (name: string, copies: readonly { readonly replica: string }[]): AppError =>
  new AppError('NOT_FOUND', {
    message: `backup ${name} is not on any replica; it is stored only in ${copies.map(({ replica }) => replica).join(', ')}`,
    hint: `Download the backup to a replica first: quorate backup fetch ${name} --wait`,
    data: { name },
  });

const compareRanks = (one: readonly number[], other: readonly number[]): number =>
  one.reduce((decided, rank, at) => (decided === 0 ? rank - (other[at] ?? 0) : decided), 0);

const ableWords = (able: readonly BackupState[]): string =>
  able.length === 0 ? '' : `; replicas that can create backups: ${able.map(({ replica }) => replica).join(', ')}`;

const notReady = (message: string): AppError =>
  new AppError('BACKUP_DIR_UNUSABLE', {
    message,
    hint: 'A replica is ready to create backups shortly after it starts. Retry, or check "quorate backup status".',
  });
