/** Writes and reads the snapshot of a backup, in the repository itself or, without a password, through the relay. */
import type { BackupAccess, RepositoryAccess } from '@quorate/core/vm-backups/repository-calls';
import { type OutageListener, withOutageRetries } from '@quorate/restic/outage-retry';
import { openRepository, type Repository } from '@quorate/restic/repository';
import { openSnapshotReader, type SnapshotReader } from '@quorate/restic/snapshot-reader';
import type { SnapshotWriter } from '@quorate/restic/snapshot-writer';
import type { SnapshotReference } from '@quorate/restic/snapshots';
import { writeSnapshot } from '@quorate/restic/write-snapshot';
import type { WithRepository } from './access';
import { type DestinationDeps, openDestination } from './destinations';
import { openRelayedSnapshot, writeRelayedSnapshot } from './relay/client';

type WriteAccess = BackupAccess & { readonly onOutage?: OutageListener };
export type SnapshotIo = {
  /** Locks the repository, reads its index, and calls `use` to write one snapshot. See `writeSnapshot`. */
  readonly write: <T>(
    access: WriteAccess,
    signal: AbortSignal,
    use: (writer: SnapshotWriter) => Promise<T>,
  ) => Promise<T>;
  /** Opens a snapshot for random access until `signal` aborts. The caller must close it. See `openSnapshotReader`. */
  readonly openSnapshot: (
    access: BackupAccess,
    snapshot: SnapshotReference,
    signal: AbortSignal,
  ) => Promise<SnapshotReader>;
};

export const createSnapshotIo = (
  deps: DestinationDeps & Pick<Repository, 'indexCache'>,
  withRepository: WithRepository,
): SnapshotIo => {
  const connect = async ({ channel }: { readonly channel: string }, signal: AbortSignal) => ({
    socket: await deps.channels.connect(channel, signal),
    signal,
  });
  return {
    write: async (access, signal, use) => {
      const { onOutage } = access;
      if (access.password === null)
        return writeRelayedSnapshot({ ...(await connect(access.destination, signal)), onOutage }, use);
      return withRepository(access, signal, (opened) =>
        withOutageRetries(opened, onOutage, (repository) => writeSnapshot(repository, use)),
      );
    },
    openSnapshot: async (access, snapshot, signal) =>
      access.password === null
        ? openRelayedSnapshot(await connect(access.destination, signal))
        : openSnapshot(deps, { access, snapshot }, signal),
  };
};

const openSnapshot = async (
  deps: DestinationDeps & Pick<Repository, 'indexCache'>,
  { access, snapshot }: { readonly access: RepositoryAccess; readonly snapshot: SnapshotReference },
  signal: AbortSignal,
): Promise<SnapshotReader> => {
  const { clock, indexCache } = deps;
  const backend = await openDestination(deps, access.destination, signal);
  try {
    const repository = await openRepository({ backend, password: access.password, clock, signal, indexCache });
    const reader = await openSnapshotReader(repository, snapshot);
    return { ...reader, close: () => reader.close().finally(backend.close) };
  } catch (error) {
    backend.close?.();
    throw error;
  }
};
