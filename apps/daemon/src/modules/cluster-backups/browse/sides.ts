/**
 * Opens the "sides" from which the backup browser reads. A side is either an open backup or the live store at a fixed
 * revision.
 */

import type { RecordSource } from '@quorate/core/api/browse';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { migrateRecord } from '../../../platform/store/migrations';
import { pathToKey } from '../../../platform/store/walk-records';
import type { ReadableSnapshot, SnapshotFile, SnapshotPool } from './snapshot-pool';

/** A source of records, and the revision at which it is read. */
export type ReadableSide = {
  readonly name: string;
  readonly etcd: Pick<EtcdClient, 'range'>;
  readonly revision: bigint;
};

/** The locations of a backup's copies. */
export type SnapshotLocation = {
  /** The path on this replica, or null if this replica has no copy. */
  readonly file: string | null;
  /** The names of the other replicas that have a copy. */
  readonly otherReplicas: readonly string[];
};
export type FindSnapshot = (name: string, signal: AbortSignal) => Promise<SnapshotLocation>;

export type SidesDeps = {
  readonly snapshotPool: SnapshotPool;
  readonly find: FindSnapshot;
  readonly live: Pick<EtcdClient, 'range' | 'status'>;
};

/** The name that selects the live store instead of a backup. */
export const LIVE = 'live';

/**
 * Returns the local file of a backup.
 *
 * @throws AppError `NOT_FOUND`, or `SNAPSHOT_NOT_LOCAL` if only other replicas have a copy.
 */
export const requireLocalFile = async (
  find: FindSnapshot,
  name: string,
  signal: AbortSignal,
): Promise<SnapshotFile> => {
  const { file, otherReplicas } = await find(name, signal);
  if (file !== null) return { name, file };
  if (otherReplicas.length === 0)
    throw new AppError('NOT_FOUND', { message: `cluster backup ${name} does not exist`, data: { name } });
  throw new AppError('SNAPSHOT_NOT_LOCAL', {
    message: `this host has no copy of backup ${name}; copies exist on: ${otherReplicas.join(', ')}`,
    data: { name, replicas: otherReplicas },
  });
};

/**
 * Opens the named sides and passes them to `callback` in the same order. The live store is read at `liveRevision`, or
 * at its current revision if that is null or omitted.
 */
export const withSides = async <T>(
  { snapshotPool, find, live }: SidesDeps,
  options: { readonly names: readonly string[]; readonly liveRevision?: bigint | null; readonly signal: AbortSignal },
  callback: (sides: readonly ReadableSide[]) => Promise<T>,
): Promise<T> => {
  const { names, signal } = options;
  const files = await Promise.all(
    names.filter((name) => name !== LIVE).map((name) => requireLocalFile(find, name, signal)),
  );
  return snapshotPool.use(
    files,
    async (snapshots) => {
      const open = new Map(snapshots.map((snapshot) => [snapshot.name, toSide(snapshot)]));
      const liveSide = names.includes(LIVE) ? await getLiveSide(live, options.liveRevision ?? null, signal) : null;
      return callback(names.flatMap((name) => open.get(name) ?? liveSide ?? []));
    },
    signal,
  );
};

/** Opens one side and passes it to `callback`. */
export const withSide = <T>(
  deps: SidesDeps,
  { name, signal }: { readonly name: string; readonly signal: AbortSignal },
  callback: (side: ReadableSide) => Promise<T>,
): Promise<T> => withSides(deps, { names: [name], signal }, async ([side]) => callback(requireSide(side)));

/**
 * Returns the side.
 * @throws AppError `INTERNAL` if it is undefined.
 */
export const requireSide = (side: ReadableSide | undefined): ReadableSide => {
  if (side === undefined) throw new AppError('INTERNAL', { message: 'one of the backups to compare was not opened' });
  return side;
};

const toSide = ({ name, client, revision }: ReadableSnapshot): ReadableSide => ({ name, etcd: client, revision });

/**
 * Returns the live side. A read with quorum determines the current revision, which the local member can then serve on
 * its own.
 */
const getLiveSide = async (
  live: SidesDeps['live'],
  revision: bigint | null,
  signal: AbortSignal,
): Promise<ReadableSide> => {
  if (revision !== null) return { name: LIVE, etcd: live, revision };
  const currentRead = await confirmedRead(live, () =>
    live.range({ prefix: pathToKey('ca'), limit: 1, keysOnly: true }, { signal }),
  );
  return { name: LIVE, etcd: live, revision: currentRead.revision };
};

/** Converts a side to its API form. */
export const describeSide = ({ name, revision }: ReadableSide): RecordSource => ({ name, revision: String(revision) });

/** Reads one record. Returns null if it does not exist. */
export const readRecord = async (
  { etcd, revision }: ReadableSide,
  path: string,
  signal: AbortSignal,
): Promise<KeyValue | null> => {
  const key = pathToKey(path);
  const { kvs } = await etcd.range({ prefix: key, limit: 1, revision, serializable: true }, { signal });
  return kvs[0]?.key === key ? migrateRecord(kvs[0]) : null;
};
