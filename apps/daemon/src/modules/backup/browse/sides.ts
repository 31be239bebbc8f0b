/** The two sides of a comparison: snapshots that are open, and the live store as of one revision. */
import type { Side } from '@quorate/core/api/browse';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keyOfPath } from '../../../platform/store/walk-records';
import type { OpenedSnapshots, ReadableSnapshot, SnapshotFile } from './opened-snapshots';

/** Where records are read, and as of when. */
export type ReadableSide = {
  readonly name: string;
  readonly etcd: Pick<EtcdClient, 'range'>;
  readonly revision: bigint;
};

/** Where the file of a snapshot lies. */
export type SnapshotPlace = {
  /** On this replica; null: it has none. */
  readonly file: string | null;
  /** Other replicas that have one. */
  readonly elsewhere: readonly string[];
};
export type FindSnapshot = (name: string, signal: AbortSignal) => Promise<SnapshotPlace>;

export type SidesDeps = {
  readonly opened: OpenedSnapshots;
  readonly find: FindSnapshot;
  readonly live: Pick<EtcdClient, 'range' | 'status'>;
};

export const LIVE = 'live';

/** The file on this replica. Throws NOT_FOUND, SNAPSHOT_NOT_LOCAL. */
export const fileOf = async (find: FindSnapshot, name: string, signal: AbortSignal): Promise<SnapshotFile> => {
  const { file, elsewhere } = await find(name, signal);
  if (file !== null) return { name, file };
  if (elsewhere.length === 0)
    throw new AppError('NOT_FOUND', { message: `cluster backup ${name} does not exist`, data: { name } });
  throw new AppError('SNAPSHOT_NOT_LOCAL', {
    message: `this replica has no copy of backup ${name}; copies exist on: ${elsewhere.join(', ')}`,
    data: { name, replicas: elsewhere },
  });
};

/** Lends what is named to `act`, open; `liveRevision`: the store as it was then, null: as it is now. */
export const withSides = async <T>(
  { opened, find, live }: SidesDeps,
  wanted: { readonly names: readonly string[]; readonly liveRevision?: bigint | null; readonly signal: AbortSignal },
  act: (sides: readonly ReadableSide[]) => Promise<T>,
): Promise<T> => {
  const { names, signal } = wanted;
  const files = await Promise.all(names.filter((name) => name !== LIVE).map((name) => fileOf(find, name, signal)));
  return opened.use(
    files,
    async (snapshots) => {
      const open = new Map(snapshots.map((snapshot) => [snapshot.name, sideOf(snapshot)]));
      const liveSide = names.includes(LIVE) ? await liveAsOf(live, wanted.liveRevision ?? null, signal) : null;
      return act(names.flatMap((name) => open.get(name) ?? liveSide ?? []));
    },
    signal,
  );
};

/** The same for one. */
export const withSide = <T>(
  deps: SidesDeps,
  { name, signal }: { readonly name: string; readonly signal: AbortSignal },
  act: (side: ReadableSide) => Promise<T>,
): Promise<T> => withSides(deps, { names: [name], signal }, async ([side]) => act(openedSide(side)));

export const openedSide = (side: ReadableSide | undefined): ReadableSide => {
  if (side === undefined) throw new AppError('INTERNAL', { message: 'one of the backups to compare was not opened' });
  return side;
};

const sideOf = ({ name, client, revision }: ReadableSnapshot): ReadableSide => ({ name, etcd: client, revision });

/** A confirmed read names the revision; from then on this member has it, and answers alone. */
const liveAsOf = async (
  live: SidesDeps['live'],
  revision: bigint | null,
  signal: AbortSignal,
): Promise<ReadableSide> => {
  if (revision !== null) return { name: LIVE, etcd: live, revision };
  const now = await confirmedRead(live, () =>
    live.range({ prefix: keyOfPath('ca'), limit: 1, keysOnly: true }, { signal }),
  );
  return { name: LIVE, etcd: live, revision: now.revision };
};

export const shownSide = ({ name, revision }: ReadableSide): Side => ({ name, revision: String(revision) });

/** One record; null: it is not there. */
export const readRecord = async (
  { etcd, revision }: ReadableSide,
  path: string,
  signal: AbortSignal,
): Promise<KeyValue | null> => {
  const key = keyOfPath(path);
  const { kvs } = await etcd.range({ prefix: key, limit: 1, revision, serializable: true }, { signal });
  return kvs[0]?.key === key ? kvs[0] : null;
};
