/**
 * The one place where a stored snapshot becomes etcd's plain file again, whatever lies on the disk: looked at, decoded beside where it is needed, restored.
 * A plain file that is made for it has mode 0600 and is gone afterwards; what a killed process leaves lies where its owner cleans up.
 */

import { createHash, type Hash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { type FileHandle, open, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { SnapshotEncoding } from '@quorate/core/backup/encoding';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { type Etcdutl, type RestoreTarget, restoreSnapshot } from './etcdutl';
import { createFooterSum, type FooterSum } from './footer-sum';
import { decodeSnapshot, type OpenFileKey, readForm, type SnapshotForm } from './snapshot-codec';

export type StoredSnapshot = SnapshotFile & {
  /** How it is stored and what it holds; null: as etcd wrote it, or it cannot be decoded. */
  readonly encoding: SnapshotEncoding | null;
  /** Why it cannot be decoded: SNAPSHOT_CORRUPT or SNAPSHOT_KEY_UNKNOWN. Null: it can, or there is nothing to decode. */
  readonly undecodable: AppError | null;
};
export type PlainDeps = { readonly keys: OpenFileKey; readonly freeBytes: (directory: string) => Promise<number> };

/** Each costs a turn of this process, which are long while it has much else to do. */
const BLOCK_BYTES = 4 * 1024 * 1024;
/** What etcd reserves for its write-ahead log when it restores. */
const LOG_BYTES = 160 * 1024 * 1024;

/**
 * Reads a file from its beginning to its end: decodes it if need be, and compares etcd's footer. Writes nothing. Throws NOT_FOUND, CLUSTER_KEY_MISSING where
 * no cluster key is at hand, what the file system throws, or the signal's reason.
 */
export const inspectStored = async (file: string, keys: OpenFileKey, signal: AbortSignal): Promise<StoredSnapshot> => {
  const broken = async (error: unknown): Promise<StoredSnapshot> => {
    if (!isAppError(error, 'SNAPSHOT_CORRUPT') && !isAppError(error, 'SNAPSHOT_KEY_UNKNOWN')) throw error;
    const found = await inspectSnapshotFile(file, signal);
    return { ...found, problem: error.message, encoding: null, undecodable: error };
  };
  try {
    const form = await readForm(file);
    if (form.kind === 'plain')
      return { ...(await inspectSnapshotFile(file, signal)), encoding: null, undecodable: null };
    return await inspectDecoded(file, { form, keys }, signal);
  } catch (error) {
    return broken(error);
  }
};

/** The same where nobody asks for a verdict: without a cluster key only what lies there is told. */
export const describeStored = (
  file: string,
  keys: OpenFileKey,
  signal: AbortSignal,
): Promise<SnapshotFile & { readonly encoding: SnapshotEncoding | null }> =>
  inspectStored(file, keys, signal).catch(async (error: unknown) => {
    if (!isAppError(error, 'CLUSTER_KEY_MISSING')) throw error;
    return { ...(await inspectSnapshotFile(file, signal)), encoding: null };
  });

type Decoding = { readonly form: SnapshotForm; readonly keys: OpenFileKey };

const inspectDecoded = async (file: string, { form, keys }: Decoding, signal: AbortSignal): Promise<StoredSnapshot> => {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  const stored = tapped(readFrom(file, signal), (piece) => {
    hash.update(piece);
    sizeBytes += piece.length;
  });
  const sum = createFooterSum();
  for await (const piece of decodeSnapshot(stored, form, keys)) sum.add(piece);
  const plain = sum.end();
  const problem = plain.isWhole ? null : footerProblem(plain);
  return { sizeBytes, sha256: hash.digest('hex'), problem, encoding: encodingOf(form, plain), undecodable: null };
};

const encodingOf = (form: SnapshotForm, { sizeBytes, sha256 }: FooterSum): SnapshotEncoding => ({
  compression: form.kind === 'sealed' ? form.header.compression : 'gzip',
  encryption: form.kind === 'sealed' ? 'cluster-key' : 'none',
  keyId: form.kind === 'sealed' ? form.header.keyId : null,
  plainSizeBytes: sizeBytes,
  plainSha256: sha256,
});

const footerProblem = ({ sizeBytes }: FooterSum): string =>
  `the decoded content (${formatBytes(sizeBytes)}) is not a complete etcd snapshot, because it does not end with a matching SHA-256 checksum`;

/**
 * Gives `use` the snapshot as a plain file: the file itself, or one that is decoded to `at` and removed afterwards. Throws SNAPSHOT_CORRUPT,
 * SNAPSHOT_KEY_UNKNOWN, CLUSTER_KEY_MISSING, NO_SPACE before anything is written, and what `use` throws.
 */
export const withPlainSnapshot = async <T>(
  { keys, freeBytes }: PlainDeps,
  { file, at, signal }: { readonly file: string; readonly at: string; readonly signal: AbortSignal },
  use: (plain: string) => Promise<T>,
): Promise<T> => {
  const form = await readForm(file);
  if (form.kind === 'plain') return use(file);
  await requireRoom(dirname(at), { file, freeBytes, plainBytes: await plainBytesOf(file, form) });
  // Of a process that was killed.
  await rm(at, { force: true });
  try {
    await writePlain({ file, to: at, form, keys }, signal);
    return await use(at);
  } finally {
    await rm(at, { force: true });
  }
};

/** Makes a data directory from a snapshot, however it is stored. Throws what `restoreSnapshot` and `withPlainSnapshot` throw. */
export const restoreStored = (
  deps: PlainDeps & { readonly etcdutl: Etcdutl },
  target: RestoreTarget,
  signal: AbortSignal,
): Promise<void> =>
  withPlainSnapshot(deps, { file: target.file, at: plainBeside(target.dataDir), signal }, (file) =>
    // What was decoded was compared on the way.
    restoreSnapshot(
      deps.etcdutl,
      { ...target, file, skipHashCheck: target.skipHashCheck === true || file !== target.file },
      signal,
    ),
  );

/** Where the plain file of a snapshot lies while a data directory is made from it. */
export const plainBeside = (dataDir: string): string => `${dataDir}.plain.db`;

type Writing = Decoding & { readonly file: string; readonly to: string };

/** Writes what a file holds to a new one, mode 0600, flushed. Throws as above; what was written then stays. */
export const writePlain = async ({ file, to, form, keys }: Writing, signal: AbortSignal): Promise<FooterSum> => {
  const sum = createFooterSum();
  const handle = await open(to, 'wx', 0o600);
  try {
    await handle.chmod(0o600);
    for await (const piece of decodeSnapshot(readFrom(file, signal), form, keys)) {
      sum.add(piece);
      await handle.writeFile(piece);
    }
    await handle.sync();
  } catch (cause) {
    throw toNoSpace(cause, to);
  } finally {
    await handle.close();
  }
  const plain = sum.end();
  if (plain.isWhole) return plain;
  throw new AppError('SNAPSHOT_CORRUPT', { message: `${file}: ${footerProblem(plain)}`, data: { file } });
};

const requireRoom = async (
  directory: string,
  {
    file,
    plainBytes,
    freeBytes,
  }: { readonly file: string; readonly plainBytes: number; readonly freeBytes: PlainDeps['freeBytes'] },
): Promise<void> => {
  // The plain file, and what is restored from it.
  const needed = 2 * plainBytes + LOG_BYTES;
  const free = await freeBytes(directory);
  if (free >= needed) return;
  throw new AppError('NO_SPACE', {
    message: `decoding and restoring ${file} requires ${formatBytes(needed)} in ${directory}, but only ${formatBytes(free)} is free`,
    hint: 'Free up space on that disk.',
    data: { file, needed, free },
  });
};

/** About as many as will be written. A gzip file that does not tell is taken for one of less than 4 GiB. */
export const plainBytesOf = async (file: string, form: SnapshotForm): Promise<number> => {
  const { size } = await stat(file);
  if (form.kind === 'sealed') return Math.max(form.header.databaseBytes, form.header.compression === 'none' ? size : 0);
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

async function* readFrom(file: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for await (const piece of createReadStream(file, { highWaterMark: BLOCK_BYTES })) {
    signal.throwIfAborted();
    yield piece as Buffer;
  }
}

async function* tapped(
  stream: AsyncIterable<Uint8Array>,
  see: (piece: Uint8Array) => void,
): AsyncGenerator<Uint8Array> {
  for await (const piece of stream) {
    see(piece);
    yield piece;
  }
}

const toNoSpace = (cause: unknown, to: string): unknown =>
  cause instanceof Error && 'code' in cause && (cause.code === 'ENOSPC' || cause.code === 'EDQUOT')
    ? new AppError('NO_SPACE', {
        message: `the disk containing ${to} is full`,
        hint: 'Free up space on that disk.',
        cause,
      })
    : cause;

/** The SHA-256 of everything before it ends the file. */
const FOOTER_BYTES = 32;
/** A database is made of whole pages; their sizes are multiples of this. */
const PAGE_BYTES = 512;
type SnapshotFile = {
  readonly sizeBytes: number;
  /** Of the whole file, hex. */
  readonly sha256: string;
  /** Null: the footer is that of the content; else what is wrong. */
  readonly problem: string | null;
};

/** Before anything is done with a file: `etcdutl snapshot status` panics on a truncated one. Reads it once, to its end, and compares its footer. Throws NOT_FOUND, what the file system throws, or the signal's reason. */
export const inspectSnapshotFile = async (file: string, signal: AbortSignal): Promise<SnapshotFile> => {
  const handle = await open(file, 'r').catch((cause: unknown) => {
    if (isMissing(cause))
      throw new AppError('NOT_FOUND', {
        message: `the file ${file} does not exist`,
        hint: 'Specify the path of a backup file on this host.',
        cause,
      });
    throw cause;
  });
  try {
    const stats = await handle.stat();
    if (!stats.isFile())
      throw new AppError('INVALID_INPUT', {
        message: `${file} is not a regular file`,
        hint: 'Specify a backup file, for example quorate-20260606T031500Z.db.',
      });
    const sizeBytes = stats.size;
    const contentBytes = Math.max(0, sizeBytes - FOOTER_BYTES);
    const hash = createHash('sha256');
    await addTo(hash, { handle, from: 0, to: contentBytes, signal });
    const content = hash.copy().digest();
    const footer = await readFooter(handle, { from: contentBytes, to: sizeBytes });
    const sha256 = hash.update(footer).digest('hex');
    return { sizeBytes, sha256, problem: problemOf({ sizeBytes, content, footer }) };
  } finally {
    await handle.close();
  }
};

const problemOf = ({
  sizeBytes,
  content,
  footer,
}: {
  readonly sizeBytes: number;
  readonly content: Buffer;
  readonly footer: Buffer;
}): string | null => {
  if (sizeBytes <= FOOTER_BYTES) return `the file is too small to be an etcd snapshot (${formatBytes(sizeBytes)})`;
  if (content.equals(footer)) return null;
  if (sizeBytes % PAGE_BYTES === FOOTER_BYTES)
    return 'the file is corrupt: its content does not match the SHA-256 checksum at its end';
  return 'the file does not end with a SHA-256 checksum, so it is either truncated or a copy of a database file instead of an etcd snapshot';
};

type Part = { readonly handle: FileHandle; readonly from: number; readonly to: number; readonly signal: AbortSignal };

const addTo = async (hash: Hash, { handle, from, to, signal }: Part): Promise<void> => {
  const block = Buffer.allocUnsafe(BLOCK_BYTES);
  for (let at = from; at < to; ) {
    signal.throwIfAborted();
    const { bytesRead } = await handle.read(block, 0, Math.min(BLOCK_BYTES, to - at), at);
    // Somebody makes it shorter while it is read: the footer will not fit.
    if (bytesRead === 0) return;
    hash.update(block.subarray(0, bytesRead));
    at += bytesRead;
  }
};

const readFooter = async (
  handle: FileHandle,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<Buffer> => {
  const footer = Buffer.alloc(to - from);
  const { bytesRead } = await handle.read(footer, 0, footer.length, from);
  return footer.subarray(0, bytesRead);
};

const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR');
