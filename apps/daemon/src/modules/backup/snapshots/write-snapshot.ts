/** From etcd's stream to a whole file: under another name, flushed, and only then under its own. Whoever dies in between leaves no truncated snapshot. */
import { createHash } from 'node:crypto';
import { link, open, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { EncodingWish } from '@quorate/core/backup/encoding';
import type { Manifest } from '@quorate/core/backup/manifest';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { createFooterSum, type FooterSum, type RunningSum } from '@quorate/etcd/footer-sum';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { encodeSnapshot, kindOf } from '@quorate/etcd/snapshot-codec';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { ClusterKey } from '@quorate/pki/seal';
import { createFileKey, type FileKey } from '@quorate/pki/snapshot-keys';

/** So much of a snapshot is compressed on trial; where less than a tenth is saved it is stored as it is. */
const TRIED_BYTES = 1024 * 1024;
const WORTH_PART = 0.9;

type StoredWish = {
  /** A file that does not exist yet. */
  readonly temporary: string;
  readonly compression: EncodingWish['compression'];
  /** Null: not encrypted. */
  readonly key: FileKey | null;
  /** Of the database when the snapshot begins. */
  readonly databaseBytes: number;
  /** 0: as fast as it goes. */
  readonly bytesPerSecond: number;
  readonly isUrgent?: boolean | undefined;
};
/** What the manifest says of the file. */
export type StoredFile = Pick<Manifest, 'sizeBytes' | 'sha256' | 'encoding'>;
type WritingDeps = { readonly stream: StreamSnapshot; readonly clock: Pick<Clock, 'monotonic' | 'sleep'> };
type WritingOptions = {
  /** Hears how many more have come. */
  readonly onBytes: (more: number) => void;
  readonly signal: AbortSignal;
};

/** Writes what etcd sends as it is to be stored: as it is, compressed, encrypted. Throws as `writeSummedFile` does; the caller removes the file then. */
export const writeStored = async (
  { stream, clock }: WritingDeps,
  wish: StoredWish,
  { onBytes, signal }: WritingOptions,
): Promise<StoredFile> => {
  const { temporary, compression, key, databaseBytes, bytesPerSecond, isUrgent = false } = wish;
  const limit = createRateLimit(bytesPerSecond, clock);
  const pace = async (more: number): Promise<void> => {
    onBytes(more);
    await limit(more, signal);
  };
  const snapshot = (sum: RunningSum) => stream(signal, sum, { isUrgent });
  const how = { pace, flushBytes: isUrgent ? Number.POSITIVE_INFINITY : FLUSH_BYTES };
  if (compression === 'none' && key === null) return writeSummedFile(temporary, snapshot, how);
  let chosen = compression;
  async function* encode(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const { beginning, whole } = await lookAhead(content, TRIED_BYTES);
    if (chosen !== 'none' && !(await shrinks(beginning.subarray(0, TRIED_BYTES)))) chosen = 'none';
    yield* encodeSnapshot(whole, { compression: chosen, key, databaseBytes });
  }
  const { file, plain } = await writeEncodedFile(temporary, snapshot, { encode, ...how });
  if (chosen === 'none' && key === null) return file;
  const held = { plainSizeBytes: plain.sizeBytes, plainSha256: plain.sha256 };
  return {
    ...file,
    encoding: {
      compression: chosen,
      encryption: key === null ? 'none' : 'cluster-key',
      keyId: key?.keyId ?? null,
      ...held,
    },
  };
};

/** What is random, encrypted or packed already does not shrink, and compressing it takes longer than anything else here. */
const shrinks = async (beginning: Buffer): Promise<boolean> =>
  (await promisify(gzip)(beginning, { level: 1 })).length < WORTH_PART * beginning.length;

/** The first bytes of a stream, at least so many if it has them, and all of it. */
const lookAhead = async (
  stream: AsyncIterable<Uint8Array>,
  bytes: number,
): Promise<{ readonly beginning: Buffer; readonly whole: AsyncIterable<Uint8Array> }> => {
  const rest = stream[Symbol.asyncIterator]();
  const seen: Buffer[] = [];
  for (let left = bytes; left > 0; ) {
    const next = await rest.next();
    if (next.done === true) break;
    // It may be filled again as soon as the next one is asked for.
    seen.push(Buffer.from(next.value));
    left -= next.value.length;
  }
  async function* whole(): AsyncGenerator<Uint8Array> {
    yield* seen;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
  return { beginning: Buffer.concat(seen), whole: whole() };
};

/** The key of a new file. Null: nothing is to be encrypted. Throws CLUSTER_KEY_MISSING. */
export const fileKeyFor = (encoding: EncodingWish | undefined, clusterKey: () => ClusterKey | null): FileKey | null => {
  if (encoding === undefined || encoding.encryption === 'none') return null;
  const key = clusterKey();
  if (key !== null) return createFileKey(key);
  throw new AppError('CLUSTER_KEY_MISSING', {
    message:
      'no backup was created, because backup encryption is enabled and this replica does not have the cluster key',
  });
};

/** Written at once, and at most twice as much in memory. */
const BATCH_BYTES = 1024 * 1024;
/** Flushed at once. With all of it at the end every other write to this disk, those of etcd's log among them, stands still for 0.2 s (256 MB). */
const FLUSH_BYTES = 8 * 1024 * 1024;
/** So many of the first bytes tell how a file is stored. */
const HEAD_BYTES = 32;
const SECOND_MS = 1_000;

type WrittenFile = { readonly sizeBytes: number; readonly sha256: string };
/** What each piece waits for before the next is asked for. */
type Pace = (bytes: number) => Promise<void>;
type How = { readonly pace: Pace /** So much is flushed at once. */; readonly flushBytes: number };
type Encode = (plain: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/**
 * Writes what comes to a new file, mode 0600, and flushes it: a snapshot as etcd sends it, or as it is stored elsewhere. Throws SNAPSHOT_CORRUPT when etcd's
 * footer does not fit, so that nothing was lost on the way (in an encoded file nobody looks for it here); else what the stream or the file system throws.
 * The file stays then: the caller removes it.
 */
export const writeSnapshotFile = async (
  path: string,
  stream: AsyncIterable<Uint8Array>,
  pace: Pace,
): Promise<WrittenFile> => {
  const sum = createFooterSum();
  let head = Buffer.alloc(0);
  const seen = async (batch: Buffer): Promise<void> => {
    if (head.length === 0) head = Buffer.from(batch.subarray(0, HEAD_BYTES));
    sum.add(batch);
  };
  await writeFlushed(path, tapped(inBatches(stream, pace), seen));
  const { sizeBytes, sha256, isWhole } = sum.end();
  if (!isWhole && kindOf(head) === 'plain') throw notWhole(sizeBytes);
  return { sizeBytes, sha256 };
};

/** A snapshot that is hashed where it comes from. */
type Summed = (sum: RunningSum) => AsyncIterable<Uint8Array>;

/** The same for what etcd has in this moment. Throws SNAPSHOT_CORRUPT when its footer does not fit. */
const writeSummedFile = async (path: string, snapshot: Summed, { pace, flushBytes }: How): Promise<WrittenFile> => {
  const sum = createFooterSum();
  await writeFlushed(path, inBatches(snapshot(sum), pace), flushBytes);
  const { sizeBytes, sha256 } = requireWhole(sum.end());
  return { sizeBytes, sha256 };
};

/** The same, encoded on the way to the file. Resolves to both: what lies there, and what it holds. */
const writeEncodedFile = async (
  path: string,
  snapshot: Summed,
  { encode, pace, flushBytes }: How & { readonly encode: Encode },
): Promise<{ readonly file: WrittenFile; readonly plain: FooterSum }> => {
  const sum = createFooterSum();
  const plain = tapped(snapshot(sum), (chunk) => pace(chunk.length));
  const hash = createHash('sha256');
  let sizeBytes = 0;
  const stored = tapped(inBatches(encode(plain)), async (batch) => {
    hash.update(batch);
    sizeBytes += batch.length;
  });
  await writeFlushed(path, stored, flushBytes);
  return { plain: requireWhole(sum.end()), file: { sizeBytes, sha256: hash.digest('hex') } };
};

const requireWhole = (sum: FooterSum): FooterSum => {
  if (sum.isWhole) return sum;
  throw notWhole(sum.sizeBytes);
};

const notWhole = (sizeBytes: number): AppError =>
  new AppError('SNAPSHOT_CORRUPT', {
    message: `etcd sent an incomplete snapshot (${formatBytes(sizeBytes)}): its trailing SHA-256 checksum does not match`,
  });

async function* tapped<T extends Uint8Array>(
  stream: AsyncIterable<T>,
  see: (chunk: T) => Promise<void>,
): AsyncGenerator<T> {
  for await (const chunk of stream) {
    await see(chunk);
    yield chunk;
  }
}

/**
 * The same bytes in larger pieces: thousands of small ones, each hashed and written by itself, take twice the time. A batch stays as it is until the one
 * after the next is asked for: small ones are copied into two buffers in turn. `pace` is waited for with each piece: whoever sends it is never left alone for long.
 */
async function* inBatches(stream: AsyncIterable<Uint8Array>, pace?: Pace): AsyncGenerator<Buffer> {
  let gathering = Buffer.allocUnsafeSlow(BATCH_BYTES);
  let given = Buffer.allocUnsafeSlow(BATCH_BYTES);
  const swapBuffers = (): void => {
    const filled = gathering;
    gathering = given;
    given = filled;
  };
  let bytes = 0;
  for await (const chunk of stream) {
    await pace?.(chunk.length);
    if (chunk.length >= BATCH_BYTES) {
      if (bytes > 0) yield gathering.subarray(0, bytes);
      if (bytes > 0) swapBuffers();
      bytes = 0;
      yield Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
      continue;
    }
    for (let at = 0; at < chunk.length; ) {
      const part = chunk.subarray(at, at + BATCH_BYTES - bytes);
      gathering.set(part, bytes);
      bytes += part.length;
      at += part.length;
      if (bytes < BATCH_BYTES) continue;
      yield gathering;
      swapBuffers();
      bytes = 0;
    }
  }
  if (bytes > 0) yield gathering.subarray(0, bytes);
}

/** Writes one batch while the next one gathers, and flushes what was written while more is. */
const writeFlushed = async (path: string, batches: AsyncIterable<Buffer>, flushBytes = FLUSH_BYTES): Promise<void> => {
  const file = await open(path, 'wx', 0o600);
  try {
    // The mode of `open` is masked by the umask; this one is not.
    await file.chmod(0o600);
    let unflushed = 0;
    let writing = begun(Promise.resolve());
    let flushing = begun(Promise.resolve());
    for await (const batch of batches) {
      await writing;
      if (unflushed >= flushBytes) {
        // Also for its failure: the system tells it once, and not to the last flush again.
        await flushing;
        flushing = begun(file.datasync());
        unflushed = 0;
      }
      writing = begun(file.writeFile(batch));
      unflushed += batch.length;
    }
    await writing;
    await flushing;
    await file.sync();
  } finally {
    await file.close();
  }
};

/** Whoever waits for it later hears of a failure; until then it must not count as unhandled. */
const begun = (work: Promise<void>): Promise<void> => {
  work.catch(() => undefined);
  return work;
};

/**
 * Gives a finished file the name of its time, or of the next second that has none yet; resolves to the name. The name is durable then. No file is ever
 * replaced: also not one that somebody else puts there in this moment.
 */
export const publishSnapshot = async (
  temporary: string,
  { dir, atMs, sha256 }: { readonly dir: string; readonly atMs: number; readonly sha256: string },
): Promise<string> => {
  for (let at = atMs; ; at += SECOND_MS) {
    const name = snapshotNameAt(at, sha256);
    if (await placeSnapshot(temporary, { dir, name })) return name;
  }
};

/** Gives a finished file this very name, durably. False: the name is taken; nothing has changed. */
export const placeSnapshot = async (
  temporary: string,
  { dir, name }: { readonly dir: string; readonly name: string },
): Promise<boolean> => {
  if (!(await takeName(temporary, join(dir, name)))) return false;
  await syncDirectory(dir);
  return true;
};

/** False: the name is taken. */
const takeName = async (temporary: string, path: string): Promise<boolean> => {
  try {
    await link(temporary, path);
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : null;
    if (code === 'EEXIST') return false;
    if (code !== 'EPERM' && code !== 'ENOTSUP' && code !== 'EOPNOTSUPP' && code !== 'ENOSYS') throw error;
    // A file system without hard links.
    if ((await stat(path).catch(() => null)) !== null) return false;
    await rename(temporary, path);
    return true;
  }
  await rm(temporary, { force: true });
  return true;
};
