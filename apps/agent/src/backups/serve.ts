/** Gives QEMU random access to the files of a backup, for verification, instant restore and file restore. */
import type { BackupFile } from '@quorate/core/vm-backups/backup-calls';
import type { BackupAccess } from '@quorate/core/vm-backups/repository-calls';
import { type NbdExport, startNbdServer } from '@quorate/qemu/backup/nbd-server';
import type { SnapshotReader, StoredDisk } from '@quorate/restic/snapshot-reader';
import type { BackupContext } from './deps';

/**
 * Decides about a failed read. `retry` reads again immediately, so the function must do the waiting, and should stop
 * when `signal` aborts: then the client has disconnected, or the server is closing. `fail` gives QEMU the error `EIO`.
 */
type OnReadError = (error: unknown, signal: AbortSignal) => Promise<'retry' | 'fail'>;
type TrackRead = (read: Promise<void>) => Promise<void>;
type ReadOptions = {
  readonly onReadError: OnReadError;
  readonly trackRead: TrackRead | undefined;
  readonly readSignal: AbortSignal;
};
type ServeRequest = {
  readonly repository: BackupAccess;
  readonly snapshotId: string;
  readonly treeId?: string | undefined;
  readonly files: readonly BackupFile[];
  /** A path of any length. Every user can connect to the socket, so its directory must be private. */
  readonly socketPath: string;
  readonly onReadError?: OnReadError | undefined;
  /** Observes each read from the repository, and returns its outcome. */
  readonly trackRead?: TrackRead | undefined;
};
/** `reader` gives the agent itself access to the backup until the server closes. */
export type BackupServer = { readonly reader: Omit<SnapshotReader, 'close'>; readonly close: () => Promise<void> };

/**
 * Serves each file as a read-only NBD export with the file's name, until `close` is called or `signal` aborts. `close`
 * can be called more than once.
 *
 * @throws AppError `NOT_FOUND`, `REPOSITORY_CORRUPT`, or the error of the destination.
 */
export const serveBackup = async (
  context: Pick<BackupContext, 'repositories'>,
  { repository, snapshotId, treeId, files, socketPath, trackRead, onReadError = async () => 'fail' }: ServeRequest,
  signal: AbortSignal,
): Promise<BackupServer> => {
  const closing = new AbortController();
  const readSignal = AbortSignal.any([signal, closing.signal]);
  const reader = await context.repositories.openSnapshot(repository, { snapshotId, treeId }, readSignal);
  let stopServer = async (): Promise<void> => undefined;
  let closed: Promise<void> | undefined;
  const closeOnAbort = (): void => void close().catch(() => undefined);
  const close = (): Promise<void> => {
    signal.removeEventListener('abort', closeOnAbort);
    // The connections close first, so that QEMU sees a lost server instead of the errors of aborted reads.
    closed ??= stopServer().then(() => reader.close());
    closing.abort();
    return closed;
  };
  try {
    const exports = new Map<string, NbdExport>();
    for (const file of files)
      exports.set(file.name, toExport(await reader.openDisk(file), { onReadError, trackRead, readSignal }));
    stopServer = await startNbdServer(socketPath, exports);
    signal.throwIfAborted();
  } catch (error) {
    await close();
    throw error;
  }
  signal.addEventListener('abort', closeOnAbort);
  return { reader, close };
};

const toExport = (
  disk: StoredDisk,
  { onReadError, trackRead = (read) => read, readSignal }: ReadOptions,
): NbdExport => ({
  sizeBytes: disk.sizeBytes,
  extents: disk.extents,
  read: async (target, offset, signal) => {
    for (;;) {
      try {
        return await trackRead(disk.read(target, offset));
      } catch (error) {
        if (readSignal.aborted || signal.aborted || (await onReadError(error, signal)) === 'fail') throw error;
        signal.throwIfAborted();
      }
    }
  },
});
