/**
 * Stores the content of replicated files on this replica's disk, named by SHA-256. A blob gets that name only after it
 * has been synced, read back and verified. Related files have a suffix:
 * - `.part`: content that is still being received.
 * - `.json`: metadata (the file name, and when the content was last verified).
 * - `.corrupt`: a corrupt copy, kept until a good copy arrives.
 */
import { createHash } from 'node:crypto';
import { type FileHandle, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { FileContent } from '@quorate/core/api/files';
import { getLowSpaceThreshold } from '@quorate/core/cluster/disk';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { inspectDisk, nearestDirectory } from '@quorate/host/disk';
import { readFileIfExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { hashFile } from '@quorate/kit/hash-file';
import type { Logger } from '@quorate/kit/logger';
import * as z from 'zod';

const CHUNK_BYTES = 1024 * 1024;
/** Sync after this many bytes. etcd may share the disk, and a large sync would delay its write-ahead log. */
const SYNC_BYTES = 8 * CHUNK_BYTES;
const VERIFY_INTERVAL_MS = 7 * 86_400_000;

// @stored data/files/metadata
export const MetadataSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  modifiedAtMs: z.number(),
  comparedAtMs: z.number(),
});

/**
 * The local state of one blob. It is complete and verified (`whole`), modified since its last verification (`unsure`),
 * incomplete (`part`) or corrupt. `isDue` is true if it should be verified again.
 */
export type LocalBlob = {
  readonly state: 'whole' | 'unsure' | 'part' | 'corrupt';
  readonly bytes: number;
  readonly name: string | null;
  readonly isDue: boolean;
};
/** Provides the content that follows the first `haveBytes` bytes. A chunk must be valid until the next is requested. */
export type Source = (haveBytes: number, signal: AbortSignal) => AsyncIterable<Uint8Array>;

/** A byte range. With `reusesBuffer`, a chunk is valid only until the next one is requested. */
export type ReadOptions = { readonly from: number; readonly to: number; readonly reusesBuffer?: boolean };

type BlobStoreDeps = {
  readonly dir: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Aborts at shutdown. It stops work that continues after its caller has disconnected. */
  readonly signal: AbortSignal;
  readonly onCorrupt: () => void;
  /** Returns the free bytes that the guests of this host need on the file system of a directory. */
  readonly readGuestReserveBytes: (dir: string) => Promise<number>;
};

export const createBlobStore = (deps: BlobStoreDeps) => {
  const { dir } = deps;
  const writers = new Map<string, { readonly stop: AbortController; readonly done: Promise<unknown> }>();
  /**
   * Runs an operation as the only writer of a blob. The previous writer is aborted, because it may be waiting on a dead
   * connection.
   */
  const runExclusive = <T>(sha256: string, run: (stop: AbortSignal) => Promise<T>): Promise<T> => {
    const previous = writers.get(sha256);
    const stop = new AbortController();
    previous?.stop.abort(
      new AppError('FILE_UNAVAILABLE', {
        message: 'the upload was superseded by another upload of the same content, or the file was deleted',
      }),
    );
    const result = Promise.resolve(previous?.done).then(() => run(stop.signal));
    const done = result.catch(() => undefined).then(() => writers.get(sha256)?.stop === stop && writers.delete(sha256));
    writers.set(sha256, { stop, done });
    return result;
  };
  return {
    availableBytes: () => getAvailableBytes(deps),
    isBusy: (sha256: string): boolean => writers.has(sha256),
    /** Returns the state of a blob, or null if none of it is on disk. */
    getBlob: (sha256: string) => getBlob(deps, sha256),
    /** Returns the state of all blobs, by SHA-256. */
    scan: async (): Promise<ReadonlyMap<string, LocalBlob>> => {
      const names = await readdir(dir).catch((error: unknown) => (isMissing(error) ? [] : Promise.reject(error)));
      const found = new Map<string, LocalBlob>();
      for (const sha256 of new Set(names.flatMap((name) => /^[0-9a-f]{64}/.exec(name) ?? []))) {
        const blob = await getBlob(deps, sha256);
        if (blob !== null) found.set(sha256, blob);
      }
      return found;
    },
    /**
     * Keeps up to `keepBytes` of the existing partial content, and appends the rest from `source`. Resolves to whether
     * the blob is complete.
     * @throws AppError `FILE_CORRUPT` or `DISK_FULL`, and any error of the source.
     */
    fill: (
      file: FileContent,
      from: { readonly keepBytes: number; readonly source: Source },
      signal: AbortSignal,
    ): Promise<boolean> =>
      runExclusive(file.sha256, (stop) => fill(deps, { file, ...from }, AbortSignal.any([stop, signal]))).catch(
        (error: unknown) => {
          throw toDiskError(error, dir);
        },
      ),
    /**
     * Reads a byte range. A read of the whole blob also verifies it, and throws `FILE_CORRUPT` instead of yielding the
     * last chunk if the checksum is wrong.
     */
    read: (sha256: string, part: ReadOptions) => read(deps, sha256, part),
    /** Verifies a blob's checksum, and quarantines the blob if it is wrong. */
    verify: (sha256: string, name: string): Promise<void> =>
      runExclusive(sha256, async () => {
        const path = join(dir, sha256);
        if ((await hashFile(path, deps.signal).catch(ignoreUnreadable)) === sha256)
          return writeMetadata(deps, { sha256, name, path });
        await quarantine(deps, sha256);
      }),
    /**
     * Verifies a quarantined blob again, and restores it if the checksum is now correct, because a disk error can be
     * temporary. Resolves to whether the blob was restored.
     */
    recheckQuarantined: (sha256: string, name: string): Promise<boolean> =>
      runExclusive(sha256, async () => {
        const path = join(dir, sha256);
        if ((await hashFile(`${path}.corrupt`, deps.signal).catch(() => null)) !== sha256) return false;
        await rename(`${path}.corrupt`, path);
        await writeMetadata(deps, { sha256, name, path });
        return true;
      }),
    remove: (sha256: string): Promise<void> =>
      runExclusive(sha256, async () => {
        for (const suffix of ['', '.part', '.corrupt', '.json']) await rm(join(dir, sha256 + suffix), { force: true });
      }),
  };
};
export type BlobStore = ReturnType<typeof createBlobStore>;

/**
 * Returns the bytes available for files. It reserves enough space to stay above the low-disk health check's threshold,
 * because etcd's data may be on the same disk, and to keep guests from being paused.
 */
const getAvailableBytes = async ({ dir, readGuestReserveBytes }: BlobStoreDeps): Promise<number> => {
  const existing = await nearestDirectory(dir);
  const guestBytes = await readGuestReserveBytes(existing);
  const { freeBytes, totalBytes, isReadOnly } = await inspectDisk(existing);
  return isReadOnly ? 0 : Math.max(0, Math.floor(freeBytes - Math.max(getLowSpaceThreshold(totalBytes), guestBytes)));
};

const requireSpace = async (deps: BlobStoreDeps, neededBytes: number): Promise<void> => {
  const { dir } = deps;
  const availableBytes = await getAvailableBytes(deps);
  if (availableBytes < neededBytes)
    throw new AppError('DISK_FULL', {
      message: `not enough disk space in ${dir}: ${formatBytes(Math.max(0, availableBytes))} available (excluding reserved space), ${formatBytes(neededBytes)} required`,
    });
};

const getBlob = async ({ dir, clock }: BlobStoreDeps, sha256: string): Promise<LocalBlob | null> => {
  const statIfExists = (suffix: string) =>
    stat(join(dir, sha256 + suffix)).catch((error: unknown) => (isMissing(error) ? null : Promise.reject(error)));
  // Check `.part` first, so that a concurrent rename cannot hide the blob from both checks.
  const part = await statIfExists('.part');
  const complete = await statIfExists('');
  if (complete === null && part !== null) return { state: 'part', bytes: part.size, name: null, isDue: false };
  if (complete === null)
    return (await statIfExists('.corrupt')) && { state: 'corrupt', bytes: 0, name: null, isDue: false };
  const metadata = await readFileIfExists(join(dir, `${sha256}.json`))
    .then((text) => MetadataSchema.parse(JSON.parse(text ?? '')))
    .catch(() => null);
  const isUnmodified = metadata?.modifiedAtMs === complete.mtimeMs;
  const isDue = !isUnmodified || Math.abs(clock.now() - metadata.comparedAtMs) > VERIFY_INTERVAL_MS;
  return { state: isUnmodified ? 'whole' : 'unsure', bytes: complete.size, name: metadata?.name ?? null, isDue };
};

const writeMetadata = async (
  { dir, clock }: BlobStoreDeps,
  { sha256, name, path }: { readonly sha256: string; readonly name: string; readonly path: string },
) =>
  writeFileAtomic(
    join(dir, `${sha256}.json`),
    JSON.stringify({ v: 1, name, modifiedAtMs: (await stat(path)).mtimeMs, comparedAtMs: clock.now() }),
  );

const quarantine = async ({ dir, logger, onCorrupt }: BlobStoreDeps, sha256: string): Promise<void> => {
  await rename(join(dir, sha256), join(dir, `${sha256}.corrupt`)).catch(ignoreUnreadable);
  logger.warn({ sha256 }, 'the local copy of a file is corrupt; copying the file again from another replica');
  onCorrupt();
};

type FillRequest = { readonly file: FileContent; readonly keepBytes: number; readonly source: Source };

const fill = async (deps: BlobStoreDeps, request: FillRequest, signal: AbortSignal): Promise<boolean> => {
  const { dir } = deps;
  const { name, sha256, sizeBytes } = request.file;
  signal.throwIfAborted();
  if ((await getBlob(deps, sha256))?.state === 'whole') return true;
  if ((await mkdir(dir, { recursive: true, mode: 0o700 })) !== undefined)
    for (const parent of [dirname(dir), dirname(dirname(dir))]) await syncDirectory(parent);
  const path = join(dir, `${sha256}.part`);
  const handle = await open(path, 'a', 0o600);
  if ((await append({ handle, deps }, request, signal).finally(() => handle.close())) < sizeBytes) return false;
  if ((await hashFile(path, deps.signal)) !== sha256) {
    await rm(path);
    throw new AppError('FILE_CORRUPT', {
      message: `the data received for ${name} was discarded, because it does not match the SHA-256 checksum ${sha256}`,
      data: { name },
    });
  }
  await writeMetadata(deps, { sha256, name, path });
  await rename(path, join(dir, sha256));
  await rm(join(dir, `${sha256}.corrupt`), { force: true });
  await syncDirectory(dir);
  return true;
};

/** Appends the source's content, and resolves to the total size after syncing it to disk. */
const append = async (
  { handle, deps }: { readonly handle: FileHandle; readonly deps: BlobStoreDeps },
  { file, keepBytes, source }: FillRequest,
  signal: AbortSignal,
) => {
  let size = Math.min((await handle.stat()).size, keepBytes, file.sizeBytes);
  await handle.truncate(size);
  await requireSpace(deps, file.sizeBytes - size);
  let written = size;
  let synced = size;
  const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, file.sizeBytes - size));
  const write = async (): Promise<void> => {
    await handle.appendFile(buffer.subarray(0, size - written));
    written = size;
  };
  for await (const chunk of source(size, signal)) {
    signal.throwIfAborted();
    if (size + chunk.length > file.sizeBytes)
      throw new AppError('INVALID_INPUT', {
        message: `received more data for ${file.name} than its declared size of ${formatBytes(file.sizeBytes)}`,
      });
    for (let rest = chunk; rest.length > 0;) {
      const piece = rest.subarray(0, CHUNK_BYTES - (size - written));
      buffer.set(piece, size - written);
      size += piece.length;
      rest = rest.subarray(piece.length);
      if (size - written === CHUNK_BYTES) await write();
    }
    if (written - synced < SYNC_BYTES) continue;
    await handle.datasync();
    synced = written;
    await requireSpace(deps, Math.min(SYNC_BYTES, file.sizeBytes - size));
  }
  await write();
  await handle.sync();
  return size;
};

async function* read(
  deps: BlobStoreDeps,
  sha256: string,
  { from, to, reusesBuffer }: ReadOptions,
): AsyncGenerator<Uint8Array> {
  const blob = await getBlob(deps, sha256);
  if (blob === null || blob.state === 'corrupt' || blob.bytes < to)
    throw new AppError('NOT_FOUND', { message: 'this host does not have the requested part of the file' });
  const isPart = blob.state === 'part';
  const hash = !isPart && from === 0 && to === blob.bytes ? createHash('sha256') : null;
  const handle = await open(join(deps.dir, isPart ? `${sha256}.part` : sha256));
  try {
    let chunk: Buffer | undefined;
    for (let position = from; position < to;) {
      const length = Math.min(CHUNK_BYTES, to - position);
      chunk = reusesBuffer && chunk ? chunk.subarray(0, length) : Buffer.allocUnsafe(length);
      const bytesRead = (await handle.read(chunk, 0, chunk.length, position).catch(ignoreUnreadable))?.bytesRead ?? 0;
      position += bytesRead;
      hash?.update(chunk.subarray(0, bytesRead));
      if (bytesRead === 0 || (position === to && hash !== null && hash.digest('hex') !== sha256)) {
        if (!isPart) await quarantine(deps, sha256);
        throw new AppError('FILE_CORRUPT', {
          message: "this host's copy of the file is corrupt and will be replaced with a copy from another host",
        });
      }
      yield chunk.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}

const getSystemErrorCode = (error: unknown): unknown =>
  error instanceof Error && !isAppError(error) && 'code' in error ? error.code : null;
const isMissing = (error: unknown): boolean => getSystemErrorCode(error) === 'ENOENT';

const ignoreUnreadable = (error: unknown): null => {
  if (isMissing(error) || getSystemErrorCode(error) === 'EIO') return null;
  throw error;
};

const toDiskError = (cause: unknown, dir: string): unknown => {
  const code = getSystemErrorCode(cause);
  if (code === 'ENOSPC' || code === 'EDQUOT')
    return new AppError('DISK_FULL', { message: `the disk that contains ${dir} is full`, cause });
  return code === 'EROFS'
    ? new AppError('DISK_READ_ONLY', { message: `cannot write to ${dir}: the file system is read-only`, cause })
    : cause;
};
