/** Files of snapshots that people fetch from this replica, wherever they lie, and that they bring. */
import { createReadStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { ImportedSnapshot, SnapshotDownload, SnapshotUpload } from '@quorate/core/api/backups';
import type { Manifest } from '@quorate/core/backup/manifest';
import { isOffSite } from '@quorate/core/backup/off-site-place';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { StoredSnapshot } from '@quorate/etcd/stored-snapshot';
import type { Logger } from '@quorate/kit/logger';
import type { ByteRange, TransferTickets } from '@quorate/kit/transfer-tickets';
import { foreignManifest } from './catalogue';
import { onlyOffSite, type ReplicaNow } from './choose-replica';
import type { MountGuard } from './policy-here';
import { readSnapshot, roomIn, type SnapshotOnDisk, temporaryNameOf, toDirFailure } from './snapshot-dir';
import type { BackupsStore } from './store';
import { placeSnapshot, writeSnapshotFile } from './write-snapshot';

type TransferDeps = MountGuard & {
  readonly store: Pick<BackupsStore, 'list' | 'find' | 'change'>;
  readonly tickets: TransferTickets;
  /** Of backups, on this replica. */
  readonly dir: string;
  readonly replica: string;
  readonly replicas: () => readonly Pick<ReplicaNow, 'name' | 'isReachable'>[];
  /** The file as that replica has it. */
  readonly fetch: (from: string, name: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Reads a file that has come, and decodes it if need be. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<StoredSnapshot>;
  /** A file has come, and stands in the catalogue: it is to be verified. */
  readonly onImported: (name: string, signal: AbortSignal) => Promise<unknown>;
  readonly logger: Logger;
};

export const createTransfers = (deps: TransferDeps) => ({
  download: async (name: string, signal: AbortSignal): Promise<SnapshotDownload> => {
    const source = await findSource(deps, name, signal);
    const { ticket, expiresAt } = deps.tickets.give('download', name);
    const { sha256 = '' } = (await manifestOf(deps, { name, source }, signal)) ?? {};
    const path = (part: string): string => `/v1/backups/${name}/${part}?ticket=${ticket}`;
    return { file: path('file'), manifest: path('manifest'), sizeBytes: source.sizeBytes, sha256, expiresAt };
  },
  upload: async (name: string): Promise<SnapshotUpload> => {
    await deps.requireMounted(deps.dir);
    if ((await readSnapshot(deps.dir, name)) !== null) throw taken(deps, name);
    const { ticket, expiresAt } = deps.tickets.give('upload', name);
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
    deps.tickets.require('download', name, ticket);
    const { sizeBytes, manifest, open } = await findSource(deps, name, new AbortController().signal);
    if (range !== null && range.first >= sizeBytes)
      throw new AppError('INVALID_INPUT', {
        message: `the requested range starts at byte ${range.first}, but ${name} is only ${sizeBytes} bytes long`,
      });
    return { stream: open(range), sizeBytes, sha256: manifest?.sha256 ?? '' };
  },
  openManifest: async ({ name, ticket }: { readonly name: string; readonly ticket: string }): Promise<Manifest> => {
    deps.tickets.require('download', name, ticket);
    const signal = new AbortController().signal;
    const manifest = await manifestOf(deps, { name, source: await findSource(deps, name, signal) }, signal);
    if (manifest === null)
      throw new AppError('NOT_FOUND', { message: `${name} has no manifest, because it was not created by Quorate` });
    return manifest;
  },
  receive: (
    at: { readonly name: string; readonly ticket: string; readonly sizeBytes: number | null },
    content: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<ImportedSnapshot> => receive(deps, { ...at, content }, signal),
});

/** For a replica that pulls a copy. Throws NOT_FOUND. */
export const openForPeer = async (
  dir: string,
  name: string,
): Promise<{ readonly stream: Readable; readonly sizeBytes: number }> => {
  const file = await readSnapshot(dir, name);
  if (file !== null) return { stream: openHere(dir, file, null), sizeBytes: file.sizeBytes };
  throw new AppError('NOT_FOUND', { message: `this replica has no copy of backup ${name}`, data: { name } });
};

/** Each costs a turn of this process and one of a thread. */
const PIECE_BYTES = 512 * 1024;

/** As it lies on the disk now; a later deletion does not end a stream that has begun. */
const openHere = (dir: string, { name, sizeBytes }: SnapshotOnDisk, range: ByteRange | null): Readable =>
  createReadStream(join(dir, name), {
    start: range?.first ?? 0,
    end: Math.min(range?.last ?? sizeBytes, sizeBytes - 1),
    highWaterMark: PIECE_BYTES,
  });

type Source = {
  readonly sizeBytes: number;
  readonly manifest: Manifest | null;
  readonly open: (range: ByteRange | null) => Readable;
};

/**
 * The file here, or on another replica, through this one: whoever asks a balancer cannot choose whom it asks.
 * Throws NOT_FOUND when no replica has it, SNAPSHOT_NOT_LOCAL when none of those that have it can be reached.
 */
const findSource = async (
  { store, dir, replica, replicas, fetch }: TransferDeps,
  name: string,
  signal: AbortSignal,
): Promise<Source> => {
  const file = await readSnapshot(dir, name);
  if (file !== null) return { ...file, open: (range) => openHere(dir, file, range) };
  const copies = (await store.list(signal)).filter((found) => found.name === name && found.replica !== replica);
  if (copies.length === 0)
    throw new AppError('NOT_FOUND', { message: `cluster backup ${name} was not found on any replica`, data: { name } });
  if (copies.every((copy) => isOffSite(copy.replica))) throw onlyOffSite(name, copies);
  const there = new Set(replicas().flatMap((one) => (one.isReachable ? [one.name] : [])));
  for (const { replica: from, record } of copies) {
    if (record === null || !there.has(from)) continue;
    const { manifest } = record;
    const open = (range: ByteRange | null) =>
      Readable.from(partOf(fetch(from, name, new AbortController().signal), range), { objectMode: false });
    return { sizeBytes: manifest.sizeBytes, manifest, open };
  }
  const having = copies.flatMap((copy) => (isOffSite(copy.replica) ? [] : [copy.replica]));
  throw new AppError('SNAPSHOT_NOT_LOCAL', {
    message: `replica ${replica} has no copy of backup ${name}, and the replicas that have a copy are not responding: ${having.join(', ')}`,
    data: { name, replicas: having },
  });
};

async function* partOf(content: AsyncIterable<Uint8Array>, range: ByteRange | null): AsyncGenerator<Uint8Array> {
  const { first, last } = range ?? { first: 0, last: Number.MAX_SAFE_INTEGER };
  let at = 0;
  for await (const chunk of content) {
    const part = chunk.subarray(Math.max(0, first - at), Math.max(0, last + 1 - at));
    at += chunk.length;
    if (part.length > 0) yield part;
    if (at > last) return;
  }
}

/** Of a file that lies here without one, what the catalogue knows. */
const manifestOf = async (
  { store, replica }: TransferDeps,
  { name, source }: { readonly name: string; readonly source: Source },
  signal: AbortSignal,
): Promise<Manifest | null> => source.manifest ?? (await store.find(replica, name, signal))?.record?.manifest ?? null;

type Receiving = {
  readonly name: string;
  readonly ticket: string;
  readonly sizeBytes: number | null;
  readonly content: AsyncIterable<Uint8Array>;
};

const receive = async (
  deps: TransferDeps,
  { name, ticket, sizeBytes, content }: Receiving,
  signal: AbortSignal,
): Promise<ImportedSnapshot> => {
  deps.tickets.require('upload', name, ticket);
  const { dir, replica } = deps;
  await deps.requireMounted(dir);
  if ((await readSnapshot(dir, name)) !== null) throw taken(deps, name);
  const limit = await roomIn(dir, sizeBytes);
  const temporary = join(dir, temporaryNameOf(name, replica));
  try {
    const file = await writeSnapshotFile(temporary, bounded(content, { limit, signal }), async () => undefined).catch(
      (error: unknown) => {
        throw isAppError(error, 'SNAPSHOT_CORRUPT') ? notWhole(name, error) : error;
      },
    );
    const { encoding, problem, undecodable } = await deps.inspect(temporary, signal);
    if (problem !== null) throw undecodable ?? notWhole(name, null);
    if (!(await placeSnapshot(temporary, { dir, name }))) throw taken(deps, name);
    deps.logger.info({ name, ...file }, 'imported an etcd snapshot');
    const manifest = foreignManifest({ name }, { ...file, encoding });
    const record = { v: 1, manifest, verification: null, copiedFrom: null, currentAtMs: manifest.takenAtMs } as const;
    await deps.store.change({ replica, name }, (before) => before ?? record, { signal });
    await deps.onImported(name, signal);
    return { name, ...file, replica };
  } catch (error) {
    // It belongs to whoever made it.
    if (isExisting(error))
      throw new AppError('CONFLICT', {
        message: `${name} is already being uploaded to replica ${replica}`,
        cause: error,
      });
    await rm(temporary, { force: true }).catch(() => undefined);
    signal.throwIfAborted();
    throw toDirFailure(error, dir);
  }
};

async function* bounded(
  content: AsyncIterable<Uint8Array>,
  { limit, signal }: { readonly limit: number; readonly signal: AbortSignal },
): AsyncGenerator<Uint8Array> {
  let left = limit;
  for await (const chunk of content) {
    signal.throwIfAborted();
    left -= chunk.length;
    if (left < 0)
      throw new AppError('DISK_FULL', {
        message: `the upload exceeds the available disk space of ${formatBytes(limit)}`,
      });
    yield chunk;
  }
}

const isExisting = (error: unknown): boolean => error instanceof Error && 'code' in error && error.code === 'EEXIST';

const notWhole = (name: string, cause: unknown): AppError =>
  new AppError('SNAPSHOT_CORRUPT', {
    message: `the uploaded file ${name} is not a complete etcd snapshot: its trailing SHA-256 checksum does not match`,
    hint: 'Upload the complete, unmodified file written by Quorate or "etcdctl snapshot save". A database file produced by "etcdctl snapshot restore" is not a snapshot.',
    cause,
  });

const taken = ({ replica }: TransferDeps, name: string): AppError =>
  new AppError('CONFLICT', {
    message: `replica ${replica} already has a backup named ${name}`,
    hint: 'Delete the existing backup first, or import the file under a different name.',
    data: { name },
  });
