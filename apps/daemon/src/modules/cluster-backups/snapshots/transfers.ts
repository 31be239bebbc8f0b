/**
 * Implements downloads and uploads of snapshot files. An API call issues a ticket, which the client then redeems at a
 * REST route. If this replica does not have the requested file, it proxies the download from another replica.
 */

import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { ImportedSnapshot, SnapshotDownload, SnapshotUpload } from '@quorate/core/api/backups';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { isOffSite } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { StoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { createReadStream, readFileBlocks, rm } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';
import type { ByteRange, TransferTickets } from '@quorate/kit/transfer-tickets';
import { type BackupReplica, offSiteOnlyError } from './choose-replica';
import type { MountGuard } from './effective-policy';
import {
  isFileExistsError,
  readSnapshot,
  requireAvailableBytes,
  type SnapshotOnDisk,
  temporaryFileName,
  toDirFailure,
} from './snapshot-dir';
import type { BackupsStore } from './store';
import { createPlaceholderManifest } from './sync-catalog';
import { commitSnapshotFile, writeSnapshotFile } from './write-snapshot';

type TransferDeps = MountGuard & {
  readonly store: Pick<BackupsStore, 'list' | 'find' | 'change'>;
  readonly tickets: TransferTickets;
  /** This replica's backup directory. */
  readonly dir: string;
  readonly replica: string;
  readonly replicas: () => readonly Pick<BackupReplica, 'name' | 'isReachable'>[];
  /** Streams a snapshot file from another replica. A chunk is valid only until the next one is requested. */
  readonly fetch: (from: string, name: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Reads and checks an uploaded file, decoding it if necessary. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<StoredSnapshot>;
  /** Called after an uploaded file is added to the catalog, to enqueue its verification. */
  readonly onImported: (name: string, signal: AbortSignal) => Promise<unknown>;
  readonly logger: Logger;
};

/** Creates the transfer operations. `download` and `upload` issue tickets, and the other operations redeem them. */
export const createTransfers = (deps: TransferDeps) => ({
  download: async (name: string, signal: AbortSignal): Promise<SnapshotDownload> => {
    const source = await findSource(deps, name, signal);
    const { ticket, expiresAt } = deps.tickets.issue('download', name);
    const { sha256 = '' } = (await findManifest(deps, { name, source }, signal)) ?? {};
    const path = (part: string): string => `/v1/backups/${name}/${part}?ticket=${ticket}`;
    return { file: path('file'), manifest: path('manifest'), sizeBytes: source.sizeBytes, sha256, expiresAt };
  },
  upload: async (name: string): Promise<SnapshotUpload> => {
    await deps.requireMounted(deps.dir);
    if ((await readSnapshot(deps.dir, name)) !== null) throw nameTakenError(deps, name);
    const { ticket, expiresAt } = deps.tickets.issue('upload', name);
    return { file: `/v1/backups/${name}/file?ticket=${ticket}`, expiresAt };
  },
  openFile: async ({
    name,
    ticket,
    range,
  }: {
    readonly name: string;
    readonly ticket: string;
    readonly range: ByteRange | null;
  }) => {
    deps.tickets.verify('download', name, ticket);
    const { sizeBytes, manifest, open } = await findSource(deps, name, new AbortController().signal);
    if (range !== null && range.first >= sizeBytes)
      throw new AppError('INVALID_INPUT', {
        message: `the requested range starts at byte ${range.first}, but ${name} is only ${sizeBytes} bytes long`,
      });
    return { stream: open(range), sizeBytes, sha256: manifest?.sha256 ?? '' };
  },
  openManifest: async ({ name, ticket }: { readonly name: string; readonly ticket: string }): Promise<Manifest> => {
    deps.tickets.verify('download', name, ticket);
    const signal = new AbortController().signal;
    const manifest = await findManifest(deps, { name, source: await findSource(deps, name, signal) }, signal);
    if (manifest === null)
      throw new AppError('NOT_FOUND', { message: `${name} has no manifest, because it was not created by Quorate` });
    return manifest;
  },
  receive: (
    request: { readonly name: string; readonly ticket: string; readonly sizeBytes: number | null },
    content: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<ImportedSnapshot> => receive(deps, { ...request, content }, signal),
});

/**
 * Opens a local snapshot for another replica to copy. A block is valid only until the next one is requested.
 * @throws AppError `NOT_FOUND` if there is no local copy.
 */
export const openForPeer = async (
  dir: string,
  name: string,
): Promise<{ readonly stream: AsyncIterable<Uint8Array>; readonly sizeBytes: number }> => {
  const file = await readSnapshot(dir, name);
  if (file !== null) return { stream: readFileBlocks(join(dir, name)), sizeBytes: file.sizeBytes };
  throw new AppError('NOT_FOUND', { message: `this host has no copy of backup ${name}`, data: { name } });
};

/** Chunks are large because each read costs an event loop iteration and a thread pool task. */
const CHUNK_BYTES = 512 * 1024;

/** Streams a local file. Deleting the file does not interrupt a stream that has already started. */
const openLocalFile = (dir: string, { name, sizeBytes }: SnapshotOnDisk, range: ByteRange | null): Readable =>
  createReadStream(join(dir, name), {
    start: range?.first ?? 0,
    end: Math.min(range?.last ?? sizeBytes, sizeBytes - 1),
    highWaterMark: CHUNK_BYTES,
  });

type Source = {
  readonly sizeBytes: number;
  readonly manifest: Manifest | null;
  readonly open: (range: ByteRange | null) => Readable;
};

/**
 * Finds the file locally or on a reachable replica, because a client behind a load balancer cannot choose the replica.
 * @throws AppError `NOT_FOUND` if no replica has the file, or `SNAPSHOT_NOT_LOCAL` if those that do are unreachable.
 */
const findSource = async (
  { store, dir, replica, replicas, fetch }: TransferDeps,
  name: string,
  signal: AbortSignal,
): Promise<Source> => {
  const file = await readSnapshot(dir, name);
  if (file !== null) return { ...file, open: (range) => openLocalFile(dir, file, range) };
  const copies = (await store.list(signal)).filter((found) => found.name === name && found.replica !== replica);
  if (copies.length === 0)
    throw new AppError('NOT_FOUND', { message: `cluster backup ${name} was not found on any host`, data: { name } });
  if (copies.every((copy) => isOffSite(copy.replica))) throw offSiteOnlyError(name, copies);
  const reachable = new Set(replicas().flatMap((member) => (member.isReachable ? [member.name] : [])));
  for (const { replica: from, record } of copies) {
    if (record === null || !reachable.has(from)) continue;
    const { manifest } = record;
    const open = (range: ByteRange | null) =>
      Readable.from(sliceStream(fetch(from, name, new AbortController().signal), range), { objectMode: false });
    return { sizeBytes: manifest.sizeBytes, manifest, open };
  }
  const holders = copies.flatMap((copy) => (isOffSite(copy.replica) ? [] : [copy.replica]));
  throw new AppError('SNAPSHOT_NOT_LOCAL', {
    message: `host ${replica} has no copy of backup ${name}, and the hosts that have a copy are not responding: ${holders.join(', ')}`,
    data: { name, replicas: holders },
  });
};

/** Yields copies, because the response still holds a chunk when the next one is requested. */
async function* sliceStream(content: AsyncIterable<Uint8Array>, range: ByteRange | null): AsyncGenerator<Uint8Array> {
  const { first, last } = range ?? { first: 0, last: Number.MAX_SAFE_INTEGER };
  let offset = 0;
  for await (const chunk of content) {
    const part = chunk.subarray(Math.max(0, first - offset), Math.max(0, last + 1 - offset));
    offset += chunk.length;
    if (part.length > 0) yield Buffer.from(part);
    if (offset > last) return;
  }
}

/** Returns the source's manifest. For a local file without one, falls back to the catalog. */
const findManifest = async (
  { store, replica }: TransferDeps,
  { name, source }: { readonly name: string; readonly source: Source },
  signal: AbortSignal,
): Promise<Manifest | null> => source.manifest ?? (await store.find(replica, name, signal))?.record?.manifest ?? null;

type UploadRequest = {
  readonly name: string;
  readonly ticket: string;
  readonly sizeBytes: number | null;
  readonly content: AsyncIterable<Uint8Array>;
};

const receive = async (
  deps: TransferDeps,
  { name, ticket, sizeBytes, content }: UploadRequest,
  signal: AbortSignal,
): Promise<ImportedSnapshot> => {
  deps.tickets.verify('upload', name, ticket);
  const { dir, replica } = deps;
  await deps.requireMounted(dir);
  if ((await readSnapshot(dir, name)) !== null) throw nameTakenError(deps, name);
  const limit = await requireAvailableBytes(dir, sizeBytes, await deps.readGuestReserveBytes?.(dir));
  const temporary = join(dir, temporaryFileName(name, replica));
  try {
    const file = await writeSnapshotFile(temporary, limitSize(content, { limit, signal }), async () => undefined).catch(
      (error: unknown) => {
        throw isAppError(error, 'SNAPSHOT_CORRUPT') ? incompleteUploadError(name, error) : error;
      },
    );
    const { encoding, problem, undecodable } = await deps.inspect(temporary, signal);
    if (problem !== null) throw undecodable ?? incompleteUploadError(name, null);
    if (!(await commitSnapshotFile(temporary, { dir, name }))) throw nameTakenError(deps, name);
    deps.logger.info({ name, ...file }, 'imported an etcd snapshot');
    const manifest = createPlaceholderManifest({ name }, { ...file, encoding });
    const record = { v: 1, manifest, verification: null, copiedFrom: null, currentAtMs: manifest.takenAtMs } as const;
    await deps.store.change({ replica, name }, (before) => before ?? record, { signal });
    await deps.onImported(name, signal);
    return { name, ...file, replica };
  } catch (error) {
    // The temporary file belongs to a concurrent upload, so do not delete it.
    if (isFileExistsError(error))
      throw new AppError('CONFLICT', {
        message: `${name} is already being uploaded to host ${replica}`,
        cause: error,
      });
    await rm(temporary, { force: true }).catch(() => undefined);
    signal.throwIfAborted();
    throw toDirFailure(error, dir);
  }
};

async function* limitSize(
  content: AsyncIterable<Uint8Array>,
  { limit, signal }: { readonly limit: number; readonly signal: AbortSignal },
): AsyncGenerator<Uint8Array> {
  let remainingBytes = limit;
  for await (const chunk of content) {
    signal.throwIfAborted();
    remainingBytes -= chunk.length;
    if (remainingBytes < 0)
      throw new AppError('DISK_FULL', {
        message: `the upload exceeds the available disk space of ${formatBytes(limit)}`,
      });
    yield chunk;
  }
}

const incompleteUploadError = (name: string, cause: unknown): AppError =>
  new AppError('SNAPSHOT_CORRUPT', {
    message: `the uploaded file ${name} is not a complete etcd snapshot: its trailing SHA-256 checksum does not match`,
    hint: 'Upload the complete, unmodified file written by Quorate or "etcdctl snapshot save". A database file produced by "etcdctl snapshot restore" is not a snapshot.',
    cause,
  });

const nameTakenError = ({ replica }: TransferDeps, name: string): AppError =>
  new AppError('CONFLICT', {
    message: `host ${replica} already has a backup named ${name}`,
    hint: 'Delete the existing backup first, or import the file under a different name.',
    data: { name },
  });
