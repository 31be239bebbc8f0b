/**
 * The bytes of files on the disk of this replica, each under its SHA-256. Only what was read back, compared and synced has that name; beside it lie `.part`
 * while it comes, `.json` (its name, and when it was last compared), and `.damaged` until a good copy has come.
 */
import { createHash } from 'node:crypto';
import { type FileHandle, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { FileContent } from '@quorate/core/api/files';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { lowBytesOf } from '@quorate/core/health/disk';
import { formatBytes } from '@quorate/core/text/format';
import { lookAtDisk, nearestDirectory } from '@quorate/host/disk';
import { readFileIfExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { z } from 'zod';

const PIECE_BYTES = 1024 * 1024;
/** etcd waits for the same disk: much that is written at once would hold up its log. */
const SYNC_BYTES = 8 * PIECE_BYTES;
const COMPARE_EVERY_MS = 7 * 86_400_000;

const NoteSchema = z.object({ name: z.string(), modifiedAtMs: z.number(), comparedAtMs: z.number() });

/** `unsure`: it was written to since it was compared. */
export type Held = {
  readonly state: 'whole' | 'unsure' | 'part' | 'damaged';
  readonly bytes: number;
  readonly name: string | null;
  readonly isDue: boolean;
};
/** Gives the bytes that follow those that are there. */
export type Source = (haveBytes: number, signal: AbortSignal) => AsyncIterable<Uint8Array>;

type ShelfDeps = {
  readonly dir: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Ends what goes on when its caller has gone. */
  readonly signal: AbortSignal;
  readonly onDamaged: () => void;
};

export const createShelf = (deps: ShelfDeps) => {
  const { dir } = deps;
  const writers = new Map<string, { readonly stop: AbortController; readonly done: Promise<unknown> }>();
  /** One writer for each content, the newest: the one before may wait on a connection that is dead. */
  const alone = <T>(sha256: string, run: (stop: AbortSignal) => Promise<T>): Promise<T> => {
    const before = writers.get(sha256);
    const stop = new AbortController();
    before?.stop.abort(
      new AppError('FILE_UNAVAILABLE', {
        message: 'the upload was superseded by another upload of the same content, or the file was deleted',
      }),
    );
    const result = Promise.resolve(before?.done).then(() => run(stop.signal));
    const done = result.catch(() => undefined).then(() => writers.get(sha256)?.stop === stop && writers.delete(sha256));
    writers.set(sha256, { stop, done });
    return result;
  };
  return {
    roomBytes: () => roomIn(dir),
    isBusy: (sha256: string): boolean => writers.has(sha256),
    /** Null: nothing of it. */
    heldOf: (sha256: string) => heldOf(deps, sha256),
    /** By SHA-256. */
    look: async (): Promise<ReadonlyMap<string, Held>> => {
      const names = await readdir(dir).catch((error: unknown) => (isMissing(error) ? [] : Promise.reject(error)));
      const found = new Map<string, Held>();
      for (const sha256 of new Set(names.flatMap((name) => /^[0-9a-f]{64}/.exec(name) ?? []))) {
        const held = await heldOf(deps, sha256);
        if (held !== null) found.set(sha256, held);
      }
      return found;
    },
    /** Adds to what there is of it, of which `keepBytes` stay at most. Resolves to whether it is whole. Throws FILE_CORRUPT, DISK_FULL, and what the source throws. */
    fill: (
      file: FileContent,
      from: { readonly keepBytes: number; readonly source: Source },
      signal: AbortSignal,
    ): Promise<boolean> =>
      alone(file.sha256, (stop) => fill(deps, { file, ...from }, AbortSignal.any([stop, signal]))).catch(
        (error: unknown) => {
          throw asDiskFailure(error, dir);
        },
      ),
    /** From one byte up to another. Who reads all of it has it compared on the way: that ends with FILE_CORRUPT in the place of its last piece. */
    read: (sha256: string, part: { readonly from: number; readonly to: number }) => read(deps, sha256, part),
    /** Reads it back; one that differs is put aside. */
    compare: (sha256: string, name: string): Promise<void> =>
      alone(sha256, async () => {
        const path = join(dir, sha256);
        if ((await sumOf(path, deps.signal).catch(ignoreUnreadable)) === sha256)
          return note(deps, { sha256, name, path });
        await putAside(deps, sha256);
      }),
    /** Reads a copy that was put aside once more, and takes it back if it is right after all: a disk may fail for a moment. Resolves to whether it was. */
    reconsider: (sha256: string, name: string): Promise<boolean> =>
      alone(sha256, async () => {
        const path = join(dir, sha256);
        if ((await sumOf(`${path}.damaged`, deps.signal).catch(() => null)) !== sha256) return false;
        await rename(`${path}.damaged`, path);
        await note(deps, { sha256, name, path });
        return true;
      }),
    remove: (sha256: string): Promise<void> =>
      alone(sha256, async () => {
        for (const ending of ['', '.part', '.damaged', '.json']) await rm(join(dir, sha256 + ending), { force: true });
      }),
  };
};
export type Shelf = ReturnType<typeof createShelf>;

/** So much stays free that the disk is no finding: etcd's data may lie on it. */
const roomIn = async (dir: string): Promise<number> => {
  const { freeBytes, totalBytes, isReadOnly } = await lookAtDisk(await nearestDirectory(dir));
  return isReadOnly ? 0 : Math.max(0, Math.floor(freeBytes - lowBytesOf(totalBytes)));
};

const requireRoom = async (dir: string, neededBytes: number): Promise<void> => {
  const roomBytes = await roomIn(dir);
  if (roomBytes < neededBytes)
    throw new AppError('DISK_FULL', {
      message: `not enough disk space in ${dir}: ${formatBytes(Math.max(0, roomBytes))} available (excluding reserved space), ${formatBytes(neededBytes)} required`,
    });
};

const heldOf = async ({ dir, clock }: ShelfDeps, sha256: string): Promise<Held | null> => {
  const statOf = (ending: string) =>
    stat(join(dir, sha256 + ending)).catch((error: unknown) => (isMissing(error) ? null : Promise.reject(error)));
  // In the order in which it is renamed, so that it is seen as one or the other.
  const part = await statOf('.part');
  const whole = await statOf('');
  if (whole === null && part !== null) return { state: 'part', bytes: part.size, name: null, isDue: false };
  if (whole === null) return (await statOf('.damaged')) && { state: 'damaged', bytes: 0, name: null, isDue: false };
  const noted = await readFileIfExists(join(dir, `${sha256}.json`))
    .then((text) => NoteSchema.parse(JSON.parse(text ?? '')))
    .catch(() => null);
  const isSure = noted?.modifiedAtMs === whole.mtimeMs;
  const isDue = !isSure || Math.abs(clock.now() - noted.comparedAtMs) > COMPARE_EVERY_MS;
  return { state: isSure ? 'whole' : 'unsure', bytes: whole.size, name: noted?.name ?? null, isDue };
};

const note = async (
  { dir, clock }: ShelfDeps,
  { sha256, name, path }: { readonly sha256: string; readonly name: string; readonly path: string },
) =>
  writeFileAtomic(
    join(dir, `${sha256}.json`),
    JSON.stringify({ name, modifiedAtMs: (await stat(path)).mtimeMs, comparedAtMs: clock.now() }),
  );

const putAside = async ({ dir, logger, onDamaged }: ShelfDeps, sha256: string): Promise<void> => {
  await rename(join(dir, sha256), join(dir, `${sha256}.damaged`)).catch(ignoreUnreadable);
  logger.warn({ sha256 }, 'the local copy of a file is corrupt; copying the file again from another replica');
  onDamaged();
};

type Filling = { readonly file: FileContent; readonly keepBytes: number; readonly source: Source };

const fill = async (deps: ShelfDeps, filling: Filling, signal: AbortSignal): Promise<boolean> => {
  const { dir } = deps;
  const { name, sha256, sizeBytes } = filling.file;
  signal.throwIfAborted();
  if ((await heldOf(deps, sha256))?.state === 'whole') return true;
  if ((await mkdir(dir, { recursive: true, mode: 0o700 })) !== undefined)
    for (const above of [dirname(dir), dirname(dirname(dir))]) await syncDirectory(above);
  const path = join(dir, `${sha256}.part`);
  const handle = await open(path, 'a', 0o600);
  if ((await append({ handle, dir }, filling, signal).finally(() => handle.close())) < sizeBytes) return false;
  if ((await sumOf(path, deps.signal)) !== sha256) {
    await rm(path);
    throw new AppError('FILE_CORRUPT', {
      message: `the data received for ${name} was discarded, because it does not match the SHA-256 checksum ${sha256}`,
      data: { name },
    });
  }
  await note(deps, { sha256, name, path });
  await rename(path, join(dir, sha256));
  await rm(join(dir, `${sha256}.damaged`), { force: true });
  await syncDirectory(dir);
  return true;
};

/** Resolves to how many bytes there are, all of them on disk. */
const append = async (
  { handle, dir }: { readonly handle: FileHandle; readonly dir: string },
  { file, keepBytes, source }: Filling,
  signal: AbortSignal,
) => {
  let size = Math.min((await handle.stat()).size, keepBytes, file.sizeBytes);
  await handle.truncate(size);
  await requireRoom(dir, file.sizeBytes - size);
  let written = size;
  let synced = size;
  const waiting: Uint8Array[] = [];
  const write = async (): Promise<void> => {
    await handle.appendFile(Buffer.concat(waiting.splice(0)));
    written = size;
  };
  for await (const chunk of source(size, signal)) {
    signal.throwIfAborted();
    size += chunk.length;
    if (size > file.sizeBytes)
      throw new AppError('INVALID_INPUT', {
        message: `received more data for ${file.name} than its declared size of ${formatBytes(file.sizeBytes)}`,
      });
    waiting.push(chunk);
    if (size - written >= PIECE_BYTES) await write();
    if (written - synced < SYNC_BYTES) continue;
    await handle.datasync();
    synced = written;
    await requireRoom(dir, Math.min(SYNC_BYTES, file.sizeBytes - size));
  }
  await write();
  await handle.sync();
  return size;
};

const sumOf = async (path: string, signal: AbortSignal): Promise<string> => {
  const handle = await open(path);
  const hash = createHash('sha256');
  const buffer = Buffer.allocUnsafe(PIECE_BYTES);
  try {
    for (;;) {
      signal.throwIfAborted();
      const { bytesRead } = await handle.read(buffer, 0, PIECE_BYTES);
      if (bytesRead === 0) return hash.digest('hex');
      hash.update(buffer.subarray(0, bytesRead));
    }
  } finally {
    await handle.close();
  }
};

async function* read(
  deps: ShelfDeps,
  sha256: string,
  { from, to }: { readonly from: number; readonly to: number },
): AsyncGenerator<Uint8Array> {
  const held = await heldOf(deps, sha256);
  if (held === null || held.state === 'damaged' || held.bytes < to)
    throw new AppError('NOT_FOUND', { message: 'this replica does not have the requested part of the file' });
  const isPart = held.state === 'part';
  const hash = !isPart && from === 0 && to === held.bytes ? createHash('sha256') : null;
  const handle = await open(join(deps.dir, isPart ? `${sha256}.part` : sha256));
  try {
    for (let at = from; at < to; ) {
      const piece = Buffer.allocUnsafe(Math.min(PIECE_BYTES, to - at));
      const bytesRead = (await handle.read(piece, 0, piece.length, at).catch(ignoreUnreadable))?.bytesRead ?? 0;
      at += bytesRead;
      hash?.update(piece.subarray(0, bytesRead));
      if (bytesRead === 0 || (at === to && hash !== null && hash.digest('hex') !== sha256)) {
        if (!isPart) await putAside(deps, sha256);
        throw new AppError('FILE_CORRUPT', {
          message: "this replica's copy of the file is corrupt and will be replaced with a copy from another replica",
        });
      }
      yield piece.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}

const codeOf = (error: unknown): unknown =>
  error instanceof Error && !isAppError(error) && 'code' in error ? error.code : null;
const isMissing = (error: unknown): boolean => codeOf(error) === 'ENOENT';

const ignoreUnreadable = (error: unknown): null => {
  if (isMissing(error) || codeOf(error) === 'EIO') return null;
  throw error;
};

const asDiskFailure = (cause: unknown, dir: string): unknown => {
  const code = codeOf(cause);
  if (code === 'ENOSPC' || code === 'EDQUOT')
    return new AppError('DISK_FULL', { message: `the disk that contains ${dir} is full`, cause });
  return code === 'EROFS'
    ? new AppError('DISK_READ_ONLY', { message: `cannot write to ${dir}: the file system is read-only`, cause })
    : cause;
};
