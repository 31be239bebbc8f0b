/** Pure functions that choose the replica on which a snapshot, verification or fetch job runs. */

import type { BackupState } from '@quorate/core/cluster-backups/snapshots/catalog';
import { rankUploaders } from '@quorate/core/cluster-backups/snapshots/off-site';
import { isOffSite } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';

/** A replica's current reachability and role. */
export type BackupReplica = {
  readonly name: string;
  readonly isReachable: boolean;
  readonly isLeader: boolean;
  readonly isStandby?: boolean;
};

/**
 * Chooses the replica that creates a snapshot: the requested one, or else the best reachable one. Prefers voters, then
 * followers, then replicas with backups enabled, then the most free space.
 * @throws AppError `BACKUP_DIR_UNUSABLE` if no suitable replica has reported a backup directory.
 */
export const chooseSnapshotReplica = (
  states: readonly BackupState[],
  { replicas, requested }: { readonly replicas: readonly BackupReplica[]; readonly requested: string | null },
): string => {
  const candidates = states.filter(({ policy }) => policy.dir !== '');
  if (requested !== null) {
    if (candidates.some(({ replica }) => replica === requested)) return requested;
    throw notReadyError(
      `host ${requested} has not yet reported that it is ready to create backups${formatCandidates(candidates)}`,
    );
  }
  const replicasByName = new Map(replicas.map((candidate) => [candidate.name, candidate]));
  const rank = ({ replica, policy }: BackupState): readonly number[] => [
    Number(replicasByName.get(replica)?.isStandby === true),
    Number(replicasByName.get(replica)?.isLeader === true),
    Number(!policy.enabled),
  ];
  const best = candidates
    .filter(({ replica }) => replicasByName.get(replica)?.isReachable === true)
    .toSorted(
      (candidate, other) =>
        compareRanks(rank(candidate), rank(other)) || (other.freeBytes ?? 0) - (candidate.freeBytes ?? 0),
    )[0];
  if (best !== undefined) return best.replica;
  throw notReadyError(
    candidates.length === 0
      ? 'no host has reported yet that it is ready to create backups'
      : `none of the hosts that can create backups is reachable${formatCandidates(candidates)}`,
  );
};

/**
 * Chooses the replica whose copy is verified: the requested one, or else a reachable one with preferably an unverified
 * copy.
 * @throws AppError `NOT_FOUND` if the requested replica, or every replica, has no copy.
 */
export const chooseVerifyReplica = ({ name, copies: all }: Snapshot, requested: string | null): string => {
  const copies = all.filter(({ replica }) => !isOffSite(replica));
  if (copies.length === 0) throw offSiteOnlyError(name, all);
  const holders = copies.map(({ replica }) => replica).join(', ');
  if (requested !== null) {
    if (copies.some(({ replica }) => replica === requested)) return requested;
    throw new AppError('NOT_FOUND', {
      message: `host ${requested} has no copy of backup ${name}; copies exist on: ${holders}`,
      data: { name },
    });
  }
  const reachable = copies.filter(({ isReachable }) => isReachable);
  const best = reachable.find(({ verification }) => verification.state === 'pending') ?? reachable[0] ?? copies[0];
  return best?.replica ?? holders;
};

/**
 * Chooses the replica that downloads a snapshot: the requested one, or else the best-ranked one with bucket access.
 * @throws AppError `NOT_FOUND` if no object store has the snapshot, or `CONFLICT` if no suitable replica has access.
 */
export const chooseFetchReplica = (
  { name, copies }: Pick<Snapshot, 'name' | 'copies'>,
  {
    states,
    replicas,
    requested,
  }: {
    readonly states: readonly BackupState[];
    readonly replicas: readonly BackupReplica[];
    readonly requested: string | null;
  },
): string => {
  const locations = copies.map(({ replica }) => replica).filter(isOffSite);
  if (locations.length === 0)
    throw new AppError('NOT_FOUND', {
      message: `backup ${name} is not in the object store; copies exist only on: ${copies.map(({ replica }) => replica).join(', ')}`,
      data: { name },
    });
  const isReachable = (replica: string) =>
    replicas.some((candidate) => candidate.name === replica && candidate.isReachable);
  const ranked = locations
    .flatMap((location) => rankUploaders(location, states, isReachable))
    .toSorted((a, b) => Number(a.isFailing) - Number(b.isFailing));
  const chosen = requested === null ? ranked[0] : ranked.find(({ replica }) => replica === requested);
  if (chosen !== undefined) return chosen.replica;
  const names = ranked.map(({ replica }) => replica).join(', ');
  throw new AppError('CONFLICT', {
    message: `${requested === null ? 'no reachable host has access' : `host ${requested} has no access`} to ${locations.join(' or ')}${names === '' ? '' : `; hosts with access: ${names}`}`,
    hint: advice`Configure the object store for the whole cluster with ${step('edit-cluster-backup-policy', null, '--s3-endpoint …')} or on the Backups page.`,
    data: { name },
  });
};

/** Creates the `NOT_FOUND` error for a snapshot that exists only in an object store. */
export const offSiteOnlyError = (name: string, copies: readonly { readonly replica: string }[]): AppError =>
  new AppError('NOT_FOUND', {
    message: `backup ${name} is not on any host; it is stored only in ${copies.map(({ replica }) => replica).join(', ')}`,
    hint: `Download the backup to a host first: quorate cluster backup import --from-object-store ${name} --wait`,
    data: { name },
  });

const compareRanks = (a: readonly number[], b: readonly number[]): number =>
  a.reduce((decided, rank, index) => (decided === 0 ? rank - (b[index] ?? 0) : decided), 0);

const formatCandidates = (candidates: readonly BackupState[]): string =>
  candidates.length === 0
    ? ''
    : `; hosts that can create backups: ${candidates.map(({ replica }) => replica).join(', ')}`;

const notReadyError = (message: string): AppError =>
  new AppError('BACKUP_DIR_UNUSABLE', {
    message,
    hint: advice`A host is ready to create backups shortly after it starts. Retry, or check ${step('show-cluster-backups')}.`,
  });
