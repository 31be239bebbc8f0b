/**
 * Writes snapshot files safely. The data is written to a temporary file and flushed before the file gets its final
 * name, so that a crash never leaves a truncated snapshot.
 */

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { EncodingOptions } from '@quorate/core/cluster-backups/snapshots/encoding';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { SECOND_MS } from '@quorate/core/units';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { detectSnapshotKind, encodeSnapshot } from '@quorate/etcd/snapshot-codec';
import { createSnapshotHasher, type SnapshotDigest, type SnapshotHasher } from '@quorate/etcd/snapshot-hasher';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { link, nullUnlessHung, open, rename, rm, stat } from '@quorate/kit/isolated-fs';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { deriveSnapshotKey, type SnapshotKey } from '@quorate/pki/snapshot-keys';

/** The size of the sample that is test-compressed. If that saves less than 10%, the snapshot is not compressed. */
const SAMPLE_BYTES = 1024 * 1024;
const MAX_COMPRESSION_RATIO = 0.9;

type WriteRequest = {
  /** The path to write to. The file must not exist yet. */
  readonly temporary: string;
  readonly compression: EncodingOptions['compression'];
  /** The encryption key, or null for no encryption. */
  readonly key: SnapshotKey | null;
  /** The size of the database at the start of the snapshot. */
  readonly databaseBytes: number;
  /** The rate limit. 0 means unlimited. */
  readonly bytesPerSecond: number;
  readonly isUrgent?: boolean | undefined;
};
/** The manifest fields that describe the stored file. */
export type StoredFile = Pick<Manifest, 'sizeBytes' | 'sha256' | 'encoding'>;
type WritingDeps = { readonly stream: StreamSnapshot; readonly clock: Pick<Clock, 'monotonic' | 'sleep'> };
type WritingOptions = {
  /** Called with the size of each received chunk. */
  readonly onBytes: (chunkBytes: number) => void;
  readonly signal: AbortSignal;
};

/**
 * Streams a snapshot from etcd to the temporary file, with the requested compression and encryption. The caller must
 * delete the file after a failure.
 * @throws AppError `SNAPSHOT_CORRUPT` if the snapshot's footer does not match.
 */
export const writeSnapshotFromEtcd = async (
  { stream, clock }: WritingDeps,
  request: WriteRequest,
  { onBytes, signal }: WritingOptions,
): Promise<StoredFile> => {
  const { temporary, compression, key, databaseBytes, bytesPerSecond, isUrgent = false } = request;
  const limit = createRateLimit(bytesPerSecond, clock);
  const pace = async (chunkBytes: number): Promise<void> => {
    onBytes(chunkBytes);
    await limit(chunkBytes, signal);
  };
  const snapshot = (sum: SnapshotHasher) => stream(signal, sum, { isUrgent });
  const pacing = { pace, flushBytes: isUrgent ? Number.POSITIVE_INFINITY : FLUSH_BYTES };
  if (compression === 'none' && key === null) return writeSummedFile(temporary, snapshot, pacing);
  let chosen = compression;
  async function* encode(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const { head, replay } = await peekStream(content, SAMPLE_BYTES);
    if (chosen !== 'none' && !(await isCompressible(head.subarray(0, SAMPLE_BYTES)))) chosen = 'none';
    yield* encodeSnapshot(replay, { compression: chosen, key, databaseBytes });
  }
  const { file, plain } = await writeEncodedFile(temporary, snapshot, { encode, ...pacing });
  if (chosen === 'none' && key === null) return file;
  const plainDetails = { plainSizeBytes: plain.sizeBytes, plainSha256: plain.sha256 };
  return {
    ...file,
    encoding: {
      compression: chosen,
      encryption: key === null ? 'none' : 'cluster-key',
      keyId: key?.keyId ?? null,
      ...plainDetails,
    },
  };
};

/** Tests a sample, because compression is the slowest step and is useless for random, encrypted or compressed data. */
const isCompressible = async (head: Buffer): Promise<boolean> =>
  (await promisify(gzip)(head, { level: 1 })).length < MAX_COMPRESSION_RATIO * head.length;

/** Reads at least `bytes` bytes, if the stream has that many. Returns them with an iterable of the entire stream. */
const peekStream = async (
  stream: AsyncIterable<Uint8Array>,
  bytes: number,
): Promise<{ readonly head: Buffer; readonly replay: AsyncIterable<Uint8Array> }> => {
  const rest = stream[Symbol.asyncIterator]();
  const chunks: Buffer[] = [];
  for (let remainingBytes = bytes; remainingBytes > 0;) {
    const next = await rest.next();
    if (next.done === true) break;
    // Copy the chunk, because the source may reuse its buffer for the next one.
    chunks.push(Buffer.from(next.value));
    remainingBytes -= next.value.length;
  }
  async function* replay(): AsyncGenerator<Uint8Array> {
    yield* chunks;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
  return { head: Buffer.concat(chunks), replay: replay() };
};

/**
 * Returns the encryption key for a new file, or null if encryption is disabled.
 * @throws AppError `CLUSTER_KEY_MISSING` if encryption is enabled and the cluster key is unavailable.
 */
export const createSnapshotFileKey = (
  encoding: EncodingOptions | undefined,
  clusterKey: () => ClusterKey | null,
): SnapshotKey | null => {
  if (encoding === undefined || encoding.encryption === 'none') return null;
  const key = clusterKey();
  if (key !== null) return deriveSnapshotKey(key);
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'no backup was created, because backup encryption is enabled and this host does not have the cluster key',
  });
};

/** The size of one write. At most two batches are in memory. */
const BATCH_BYTES = 1024 * 1024;
/**
 * The file is flushed after this many bytes. A single flush of 256 MB at the end would block all other writes to the
 * disk, including etcd's write-ahead log, for 0.2 seconds.
 */
const FLUSH_BYTES = 8 * 1024 * 1024;
/** The number of leading bytes that identify a file's encoding. */
const HEAD_BYTES = 32;

type WrittenFile = { readonly sizeBytes: number; readonly sha256: string };
/** Awaited for each chunk before the next one is read, to limit the rate. */
type Pace = (bytes: number) => Promise<void>;
type Pacing = { readonly pace: Pace; readonly flushBytes: number };
type Encode = (plain: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/**
 * Writes a plain or encoded snapshot to a new file (mode 0600) and flushes it. The caller must delete the file after a
 * failure. Stream and file system errors are passed on.
 * @throws AppError `SNAPSHOT_CORRUPT` if the footer of a plain snapshot does not match. Encoded files are not checked.
 */
export const writeSnapshotFile = async (
  path: string,
  stream: AsyncIterable<Uint8Array>,
  pace: Pace,
): Promise<WrittenFile> => {
  const sum = createSnapshotHasher();
  let head = Buffer.alloc(0);
  const onBatch = async (batch: Buffer): Promise<void> => {
    if (head.length === 0) head = Buffer.from(batch.subarray(0, HEAD_BYTES));
    sum.add(batch);
  };
  await writeFlushed(path, tap(inBatches(stream, pace), onBatch));
  const { sizeBytes, sha256, hasValidFooter } = sum.end();
  if (!hasValidFooter && detectSnapshotKind(head) === 'plain') throw incompleteSnapshotError(sizeBytes);
  return { sizeBytes, sha256 };
};

/** Opens a snapshot stream whose source updates the running checksum. */
type ChecksummedSource = (sum: SnapshotHasher) => AsyncIterable<Uint8Array>;

/** Like `writeSnapshotFile`, for a new snapshot from etcd. Throws `SNAPSHOT_CORRUPT` if the footer does not match. */
const writeSummedFile = async (
  path: string,
  snapshot: ChecksummedSource,
  { pace, flushBytes }: Pacing,
): Promise<WrittenFile> => {
  const sum = createSnapshotHasher();
  await writeFlushed(path, inBatches(snapshot(sum), pace), flushBytes);
  const { sizeBytes, sha256 } = requireComplete(sum.end());
  return { sizeBytes, sha256 };
};

/** Like `writeSummedFile`, but encodes the data. Returns the size and checksum of both the file and the plain data. */
const writeEncodedFile = async (
  path: string,
  snapshot: ChecksummedSource,
  { encode, pace, flushBytes }: Pacing & { readonly encode: Encode },
): Promise<{ readonly file: WrittenFile; readonly plain: SnapshotDigest }> => {
  const sum = createSnapshotHasher();
  const plain = tap(snapshot(sum), (chunk) => pace(chunk.length));
  const hash = createHash('sha256');
  let sizeBytes = 0;
  const stored = tap(inBatches(encode(plain)), async (batch) => {
    hash.update(batch);
    sizeBytes += batch.length;
  });
  await writeFlushed(path, stored, flushBytes);
  return { plain: requireComplete(sum.end()), file: { sizeBytes, sha256: hash.digest('hex') } };
};

const requireComplete = (sum: SnapshotDigest): SnapshotDigest => {
  if (sum.hasValidFooter) return sum;
  throw incompleteSnapshotError(sum.sizeBytes);
};

const incompleteSnapshotError = (sizeBytes: number): AppError =>
  new AppError('SNAPSHOT_CORRUPT', {
    message: `etcd sent an incomplete snapshot (${formatBytes(sizeBytes)}): its trailing SHA-256 checksum does not match`,
  });

async function* tap<T extends Uint8Array>(
  stream: AsyncIterable<T>,
  onChunk: (chunk: T) => Promise<void>,
): AsyncGenerator<T> {
  for await (const chunk of stream) {
    await onChunk(chunk);
    yield chunk;
  }
}

/**
 * Combines chunks into larger batches, because hashing and writing thousands of small chunks takes twice as long.
 *
 * Every chunk is copied before the next one is requested, so the source may reuse its memory. Two buffers alternate, so
 * a batch stays valid until the batch after the next one is requested. `pace` is awaited for each chunk instead of each
 * batch, so that the sender is never paused for long.
 */
async function* inBatches(stream: AsyncIterable<Uint8Array>, pace?: Pace): AsyncGenerator<Buffer> {
  let current = Buffer.allocUnsafeSlow(BATCH_BYTES);
  let spare = Buffer.allocUnsafeSlow(BATCH_BYTES);
  let bytes = 0;
  for await (const chunk of stream) {
    await pace?.(chunk.length);
    for (let offset = 0; offset < chunk.length;) {
      const part = chunk.subarray(offset, offset + BATCH_BYTES - bytes);
      current.set(part, bytes);
      bytes += part.length;
      offset += part.length;
      if (bytes < BATCH_BYTES) continue;
      const filled = current;
      yield filled;
      current = spare;
      spare = filled;
      bytes = 0;
    }
  }
  if (bytes > 0) yield current.subarray(0, bytes);
}

/** Writes each batch while the next one is collected, and flushes in the background while writing continues. */
const writeFlushed = async (path: string, batches: AsyncIterable<Buffer>, flushBytes = FLUSH_BYTES): Promise<void> => {
  const file = await open(path, 'wx', 0o600);
  try {
    // The umask applies to the mode of `open`, but not to `chmod`.
    await file.chmod(0o600);
    let unflushed = 0;
    let writing = deferRejection(Promise.resolve());
    let flushing = deferRejection(Promise.resolve());
    for await (const batch of batches) {
      await writing;
      if (unflushed >= flushBytes) {
        // Await the previous flush to see its error too. The kernel reports an error only once.
        await flushing;
        flushing = deferRejection(file.datasync());
        unflushed = 0;
      }
      writing = deferRejection(file.writeFile(batch));
      unflushed += batch.length;
    }
    await writing;
    await flushing;
    await file.sync();
  } finally {
    await file.close();
  }
};

/** Prevents an unhandled rejection. Code that awaits the promise later still receives the error. */
const deferRejection = (work: Promise<void>): Promise<void> => {
  work.catch(() => undefined);
  return work;
};

/**
 * Durably gives a complete file its snapshot name and returns the name. If the name is taken, tries the following
 * seconds. Never replaces an existing file, even one that is created concurrently.
 */
export const publishSnapshot = async (
  temporary: string,
  { dir, atMs, sha256 }: { readonly dir: string; readonly atMs: number; readonly sha256: string },
): Promise<string> => {
  for (let timeMs = atMs; ; timeMs += SECOND_MS) {
    const name = formatSnapshotName(timeMs, sha256);
    if (await commitSnapshotFile(temporary, { dir, name })) return name;
  }
};

/** Durably gives a complete file the given name. Returns false and changes nothing if the name is taken. */
export const commitSnapshotFile = async (
  temporary: string,
  { dir, name }: { readonly dir: string; readonly name: string },
): Promise<boolean> => {
  if (!(await renameWithoutReplacing(temporary, join(dir, name)))) return false;
  await syncDirectory(dir);
  return true;
};

/** Renames a file without replacing an existing one. Returns false if the name is taken. */
const renameWithoutReplacing = async (temporary: string, path: string): Promise<boolean> => {
  try {
    await link(temporary, path);
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : null;
    if (code === 'EEXIST') return false;
    if (code !== 'EPERM' && code !== 'ENOTSUP' && code !== 'EOPNOTSUPP' && code !== 'ENOSYS') throw error;
    // The file system does not support hard links, so fall back to a check followed by a rename.
    if ((await stat(path).catch(nullUnlessHung)) !== null) return false;
    await rename(temporary, path);
    return true;
  }
  await rm(temporary, { force: true });
  return true;
};
