/**
 * Inspects, decodes and restores snapshot files in any format (plain, compressed or encrypted). A temporary decoded
 * file has mode 0600 and is removed after use. If the process is killed, the file remains in a location that its owner
 * cleans up.
 */

import { createHash } from 'node:crypto';
import { dirname } from 'node:path';
import type { SnapshotEncoding } from '@quorate/core/cluster-backups/snapshots/encoding';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { open, readFileBlocks, rm, stat } from '@quorate/kit/isolated-fs';
import { type Etcdutl, type RestoreTarget, restoreSnapshot } from './etcdutl';
import {
  decodeSnapshot,
  type IdentityLookup,
  readSnapshotFormat,
  requireSnapshotFile,
  type SnapshotFormat,
} from './snapshot-codec';
import { createSnapshotHasher, type SnapshotDigest } from './snapshot-hasher';

export type StoredSnapshot = SnapshotFile & {
  /** The file's encoding, or null if the file is plain or cannot be decoded. */
  readonly encoding: SnapshotEncoding | null;
  /** The SNAPSHOT_CORRUPT or SNAPSHOT_KEY_UNKNOWN error that prevented decoding, or null. */
  readonly undecodable: AppError | null;
};
export type SnapshotDecodeDeps = {
  readonly keys: IdentityLookup;
  readonly freeBytes: (directory: string) => Promise<number>;
};

/** Blocks are large because each read takes an event loop iteration, which is slow under load. */
const BLOCK_BYTES = 4 * 1024 * 1024;
/** The space that etcd preallocates for its write-ahead log during a restore. */
const WAL_RESERVE_BYTES = 160 * 1024 * 1024;

/**
 * Reads an entire snapshot file, decodes it if necessary and verifies its checksum. Nothing is written.
 * @throws AppError `NOT_FOUND`, `CLUSTER_KEY_MISSING`, a file system error, or the signal's reason.
 */
export const inspectStoredSnapshot = async (
  file: string,
  keys: IdentityLookup,
  signal: AbortSignal,
): Promise<StoredSnapshot> => {
  const describeUndecodable = async (error: unknown): Promise<StoredSnapshot> => {
    if (!isAppError(error, 'SNAPSHOT_CORRUPT') && !isAppError(error, 'SNAPSHOT_KEY_UNKNOWN')) throw error;
    const fileInfo = await inspectSnapshotFile(file, signal);
    return { ...fileInfo, problem: error.message, encoding: null, undecodable: error };
  };
  try {
    const form = await readSnapshotFormat(file);
    if (form.kind === 'plain')
      return { ...(await inspectSnapshotFile(file, signal)), encoding: null, undecodable: null };
    return await inspectDecoded(file, { form, keys }, signal);
  } catch (error) {
    return describeUndecodable(error);
  }
};

/**
 * Like `inspectStoredSnapshot`, but reports only the file's size and hash instead of throwing if the cluster key is
 * missing. Do not use this to decide whether a snapshot is valid.
 */
export const describeStoredSnapshot = (
  file: string,
  keys: IdentityLookup,
  signal: AbortSignal,
): Promise<SnapshotFile & { readonly encoding: SnapshotEncoding | null }> =>
  inspectStoredSnapshot(file, keys, signal).catch(async (error: unknown) => {
    if (!isAppError(error, 'CLUSTER_KEY_MISSING')) throw error;
    return { ...(await inspectSnapshotFile(file, signal)), encoding: null };
  });

type DecodeOptions = { readonly form: SnapshotFormat; readonly keys: IdentityLookup };

const inspectDecoded = async (
  file: string,
  { form, keys }: DecodeOptions,
  signal: AbortSignal,
): Promise<StoredSnapshot> => {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  const stored = tap(readChunks(file, signal), (chunk) => {
    hash.update(chunk);
    sizeBytes += chunk.length;
  });
  const hasher = createSnapshotHasher();
  for await (const chunk of decodeSnapshot(stored, form, keys)) hasher.add(chunk);
  const plain = hasher.end();
  const problem = plain.hasValidFooter ? null : formatFooterProblem(plain);
  return { sizeBytes, sha256: hash.digest('hex'), problem, encoding: toEncoding(form, plain), undecodable: null };
};

const toEncoding = (form: SnapshotFormat, { sizeBytes, sha256 }: SnapshotDigest): SnapshotEncoding => ({
  compression: form.kind === 'encrypted' ? form.header.compression : 'gzip',
  encryption: form.kind === 'encrypted' ? 'cluster-key' : 'none',
  keyId: form.kind === 'encrypted' ? form.header.keyId : null,
  plainSizeBytes: sizeBytes,
  plainSha256: sha256,
});

const formatFooterProblem = ({ sizeBytes }: SnapshotDigest): string =>
  `the decoded content (${formatBytes(sizeBytes)}) is not a complete etcd snapshot, because it does not end with a matching SHA-256 checksum`;

/**
 * Calls `use` with the path of a plain snapshot. An encoded file is decoded to `tempPath`, which is removed
 * afterwards.
 * @throws AppError `SNAPSHOT_CORRUPT`, `SNAPSHOT_KEY_UNKNOWN`, `CLUSTER_KEY_MISSING`, or `NO_SPACE` before anything is
 *   written. Errors from `use` are passed through.
 */
export const withPlainSnapshot = async <T>(
  { keys, freeBytes }: SnapshotDecodeDeps,
  { file, tempPath, signal }: { readonly file: string; readonly tempPath: string; readonly signal: AbortSignal },
  use: (plain: string) => Promise<T>,
): Promise<T> => {
  const form = await readSnapshotFormat(file);
  if (form.kind === 'plain') return use(file);
  await requireFreeSpace(dirname(tempPath), { file, freeBytes, plainBytes: await estimatePlainBytes(file, form) });
  // A killed process may have left this file behind.
  await rm(tempPath, { force: true });
  try {
    await writePlainSnapshot({ file, to: tempPath, form, keys }, signal);
    return await use(tempPath);
  } finally {
    await rm(tempPath, { force: true });
  }
};

/**
 * Restores a snapshot in any format into a data directory. Throws the errors of `restoreSnapshot` and
 * `withPlainSnapshot`.
 */
export const restoreStoredSnapshot = (
  deps: SnapshotDecodeDeps & { readonly etcdutl: Etcdutl },
  target: RestoreTarget,
  signal: AbortSignal,
): Promise<void> =>
  withPlainSnapshot(deps, { file: target.file, tempPath: tempPlainSnapshotPath(target.dataDir), signal }, (file) =>
    // The checksum of a decoded file was already verified during decoding.
    restoreSnapshot(
      deps.etcdutl,
      { ...target, file, skipHashCheck: target.skipHashCheck === true || file !== target.file },
      signal,
    ),
  );

/** Returns the path of the temporary decoded snapshot from which `dataDir` is restored. */
export const tempPlainSnapshotPath = (dataDir: string): string => `${dataDir}.plain.db`;

type WritePlainOptions = DecodeOptions & { readonly file: string; readonly to: string };

/**
 * Decodes a snapshot to a new file with mode 0600 and syncs it. After a failure, the caller must remove the file.
 * @throws AppError `SNAPSHOT_CORRUPT`, `NO_SPACE`, or an error from `keys`.
 */
export const writePlainSnapshot = async (
  { file, to, form, keys }: WritePlainOptions,
  signal: AbortSignal,
): Promise<SnapshotDigest> => {
  const hasher = createSnapshotHasher();
  const handle = await open(to, 'wx', 0o600);
  try {
    await handle.chmod(0o600);
    for await (const chunk of decodeSnapshot(readChunks(file, signal), form, keys)) {
      hasher.add(chunk);
      await handle.writeFile(chunk);
    }
    await handle.sync();
  } catch (cause) {
    throw mapDiskFullError(cause, to);
  } finally {
    await handle.close();
  }
  const plain = hasher.end();
  if (plain.hasValidFooter) return plain;
  throw new AppError('SNAPSHOT_CORRUPT', { message: `${file}: ${formatFooterProblem(plain)}`, data: { file } });
};

const requireFreeSpace = async (
  directory: string,
  {
    file,
    plainBytes,
    freeBytes,
  }: { readonly file: string; readonly plainBytes: number; readonly freeBytes: SnapshotDecodeDeps['freeBytes'] },
): Promise<void> => {
  // Space is needed for both the decoded file and the restored database.
  const needed = 2 * plainBytes + WAL_RESERVE_BYTES;
  const free = await freeBytes(directory);
  if (free >= needed) return;
  throw new AppError('NO_SPACE', {
    message: `decoding and restoring ${file} requires ${formatBytes(needed)} in ${directory}, but only ${formatBytes(free)} is available (excluding reserved space)`,
    hint: 'Free up space on that disk.',
    data: { file, needed, free },
  });
};

/** Estimates the decoded size in bytes. A gzip file without Quorate's size field is assumed to hold less than 4 GiB. */
export const estimatePlainBytes = async (file: string, form: SnapshotFormat): Promise<number> => {
  const { size } = await stat(file);
  if (form.kind === 'encrypted')
    return Math.max(form.header.databaseBytes, form.header.compression === 'none' ? size : 0);
  if (form.kind === 'gzip' && form.databaseBytes !== null) return Math.max(form.databaseBytes, size);
  const handle = await open(file, 'r');
  try {
    const end = Buffer.alloc(4);
    await handle.read(end, 0, 4, Math.max(0, size - 4));
    return Math.max(end.readUInt32LE(0), size);
  } finally {
    await handle.close();
  }
};

async function* readChunks(file: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for await (const chunk of readFileBlocks(file, BLOCK_BYTES)) {
    signal.throwIfAborted();
    yield chunk;
  }
}

async function* tap(
  stream: AsyncIterable<Uint8Array>,
  onChunk: (chunk: Uint8Array) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of stream) {
    onChunk(chunk);
    yield chunk;
  }
}

const mapDiskFullError = (cause: unknown, to: string): unknown =>
  cause instanceof Error && 'code' in cause && (cause.code === 'ENOSPC' || cause.code === 'EDQUOT')
    ? new AppError('NO_SPACE', {
        message: `the disk containing ${to} is full`,
        hint: 'Free up space on that disk.',
        cause,
      })
    : cause;

/** A snapshot ends with the SHA-256 hash of all preceding bytes. */
const FOOTER_BYTES = 32;
/** The size of a database is always a multiple of this value. */
const PAGE_BYTES = 512;
type SnapshotFile = {
  readonly sizeBytes: number;
  /** The hex-encoded hash of the entire file. */
  readonly sha256: string;
  /** A description of what is wrong with the file, or null if its checksum is valid. */
  readonly problem: string | null;
};

/**
 * Hashes a file and verifies its checksum footer, without decoding it. Call this before passing a file to etcdutl,
 * because `etcdutl snapshot status` panics on a truncated file.
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT`, a file system error, or the signal's reason.
 */
export const inspectSnapshotFile = async (file: string, signal: AbortSignal): Promise<SnapshotFile> => {
  await requireSnapshotFile(file);
  const hasher = createSnapshotHasher();
  for await (const chunk of readChunks(file, signal)) hasher.add(chunk);
  const { sizeBytes, sha256, hasValidFooter } = hasher.end();
  return { sizeBytes, sha256, problem: hasValidFooter ? null : describeInvalidFooter(sizeBytes) };
};

const describeInvalidFooter = (sizeBytes: number): string => {
  if (sizeBytes <= FOOTER_BYTES) return `the file is too small to be an etcd snapshot (${formatBytes(sizeBytes)})`;
  if (sizeBytes % PAGE_BYTES === FOOTER_BYTES)
    return 'the file is corrupt: its content does not match the SHA-256 checksum at its end';
  return 'the file does not end with a SHA-256 checksum, so it is either truncated or a copy of a database file instead of an etcd snapshot';
};
