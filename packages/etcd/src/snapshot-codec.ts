/**
 * Compresses and encrypts etcd snapshots for storage, and decodes them again. Both directions are streamed, and a
 * source may reuse a chunk's memory when the next chunk is requested.
 *
 * The first bytes identify a file's format, regardless of its name:
 * - A plain snapshot starts with a database page (zeros).
 * - A compressed snapshot is a standard gzip file, which starts with 1f 8b 08.
 * - An encrypted snapshot is an age file that contains the plain or gzip data. Its first stanza is
 *   `-> quorate KEY_ID COMPRESSION DATABASE_BYTES`. Decryption fails if that stanza is modified.
 */

import { promisify } from 'node:util';
import { createGunzip, gzip } from 'node:zlib';
import type { EncodingOptions } from '@quorate/core/cluster-backups/snapshots/encoding';
import { SNAPSHOT_COMPRESSIONS } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { decryptStream, encryptStream } from '@quorate/kit/age';
import { freeBuffer, writeBlock } from '@quorate/kit/blocks';
import { open, stat } from '@quorate/kit/isolated-fs';
import * as z from 'zod';

/** The age identity that the pki package derives from the cluster key `keyId`. */
export type SnapshotFileKey = { readonly keyId: string; readonly identity: string };
/** Finds the age identity of a cluster key. The pki package implements this. */
export type IdentityLookup = { readonly getIdentity: (keyId: string) => Promise<string> };

export type Encoding = {
  readonly compression: EncodingOptions['compression'];
  /** The encryption key, or null for no encryption. */
  readonly key: SnapshotFileKey | null;
  readonly databaseBytes: number;
};

/** On a snapshot of JSON records, level 6 took 1.7 times as long and made the file only 3% smaller. */
const GZIP_LEVEL = 1;
/** The input size of each gzip member. Concatenated members form one valid gzip file (RFC 1952, section 2.2). */
const MEMBER_BYTES = 1024 * 1024;
/** Members are compressed in parallel on the thread pool. One at a time took twice as long on two CPUs. */
const COMPRESSION_CONCURRENCY = 3;
const GUNZIP_CHUNK_BYTES = 64 * 1024;
const compress = promisify(gzip);

/**
 * Compresses and encrypts a snapshot stream as `Encoding` specifies. Errors from the source stream are passed through.
 */
export async function* encodeSnapshot(
  plain: AsyncIterable<Uint8Array>,
  { compression, key, databaseBytes }: Encoding,
): AsyncGenerator<Uint8Array> {
  const body = compression === 'gzip' ? gzipStream(plain, databaseBytes) : plain;
  if (key === null) return yield* body;
  yield* encryptSnapshot(body, { compression, key, databaseBytes });
}

/** Encrypts a snapshot that already has the given compression. Decrypting the result with age returns the same bytes. */
export const encryptSnapshot = (
  body: AsyncIterable<Uint8Array>,
  { compression, key, databaseBytes }: Encoding & { readonly key: SnapshotFileKey },
): AsyncGenerator<Uint8Array> =>
  encryptStream(body, key.identity, ['quorate', key.keyId, compression, String(databaseBytes)]);

/**
 * Decodes the stream of an entire file to the plain snapshot.
 * @throws AppError `SNAPSHOT_CORRUPT`. Errors from `keys` and from the source stream are passed through.
 */
export async function* decodeSnapshot(
  stored: AsyncIterable<Uint8Array>,
  format: SnapshotFormat,
  keys: IdentityLookup,
): AsyncGenerator<Uint8Array> {
  if (format.kind === 'plain') return yield* stored;
  if (format.kind === 'gzip') return yield* gunzipStream(stored);
  const { header } = format;
  const decrypted = decryptStream(stored, await keys.getIdentity(header.keyId));
  yield* header.compression === 'gzip' ? gunzipStream(decrypted) : decrypted;
}

async function* gzipStream(plain: AsyncIterable<Uint8Array>, databaseBytes: number): AsyncGenerator<Uint8Array> {
  const pending: Promise<Uint8Array>[] = [];
  let isFirst = true;
  for await (const chunk of splitIntoMembers(plain)) {
    // Use one output buffer per member, because each additional buffer would have to wait for the main thread.
    const compressed = compress(chunk, { level: GZIP_LEVEL, chunkSize: MEMBER_BYTES }).finally(() => freeBuffer(chunk));
    const member = isFirst ? compressed.then((first) => withDatabaseBytes(first, databaseBytes)) : compressed;
    isFirst = false;
    // The promise is awaited later. Until then, a rejection must not count as unhandled.
    member.catch(() => undefined);
    pending.push(member);
    if (pending.length >= COMPRESSION_CONCURRENCY) yield (await pending.shift()) as Uint8Array;
  }
  for (const member of pending) yield await member;
}

/** Copies the stream into member-sized buffers, because the source reuses its buffers while compression is running. */
async function* splitIntoMembers(plain: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let member = Buffer.allocUnsafeSlow(MEMBER_BYTES);
  let bytes = 0;
  for await (const chunk of plain) {
    for (let offset = 0; offset < chunk.length;) {
      const part = chunk.subarray(offset, offset + MEMBER_BYTES - bytes);
      member.set(part, bytes);
      bytes += part.length;
      offset += part.length;
      if (bytes < MEMBER_BYTES) continue;
      yield member;
      member = Buffer.allocUnsafeSlow(MEMBER_BYTES);
      bytes = 0;
    }
  }
  yield member.subarray(0, bytes);
}

async function* gunzipStream(stored: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const gunzip = createGunzip({ chunkSize: GUNZIP_CHUNK_BYTES });
  const feed = async (): Promise<void> => {
    for await (const chunk of stored) {
      await writeBlock(gunzip, chunk);
      if (gunzip.destroyed) return;
    }
    gunzip.end();
  };
  // An error in the source also fails the loop below.
  const feeding = feed().catch((error: Error) => {
    gunzip.destroy(error);
    throw error;
  });
  feeding.catch(() => undefined);
  try {
    for await (const chunk of gunzip) yield chunk as Buffer;
    await feeding;
  } catch (cause) {
    const code = cause instanceof Error && 'code' in cause ? String(cause.code) : '';
    if (!code.startsWith('Z_')) throw cause;
    const message =
      code === 'Z_BUF_ERROR'
        ? 'the compressed file is truncated'
        : 'the compressed file is corrupt and cannot be decompressed';
    throw new AppError('SNAPSHOT_CORRUPT', { message, cause });
  }
}

/** The maximum number of bytes that are read to detect a file's format. */
const HEAD_BYTES = 1_024;

const HeaderSchema: z.ZodType<SnapshotHeader> = z.object({
  compression: z.enum(SNAPSHOT_COMPRESSIONS),
  keyId: z.string().regex(/^[0-9a-f]{16}$/),
  databaseBytes: z.coerce.number().int().nonnegative(),
});

export type SnapshotFormat =
  | { readonly kind: 'plain' }
  /** `databaseBytes` is the approximate database size, or null if another tool wrote the file. */
  | { readonly kind: 'gzip'; readonly databaseBytes: number | null }
  | { readonly kind: 'encrypted'; readonly header: SnapshotHeader };

/**
 * Detects the format from the first kilobyte of a file.
 * @throws AppError `SNAPSHOT_CORRUPT` if the header of an encrypted file is invalid.
 */
export const parseSnapshotFormat = (head: Buffer): SnapshotFormat => {
  const kind = detectSnapshotKind(head);
  if (kind === 'gzip') return { kind, databaseBytes: parseDatabaseBytes(head) };
  if (kind === 'plain') return { kind };
  const header = HeaderSchema.safeParse(QUORATE_STANZA.exec(head.toString('latin1'))?.groups);
  if (header.success) return { kind, header: header.data };
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: 'the header of the encrypted file is corrupt or truncated, or Quorate did not encrypt the file',
  });
};

/**
 * Reads the format of a snapshot file.
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT` if it is not a regular file, or `SNAPSHOT_CORRUPT`. Other file system
 *   errors are passed through.
 */
export const readSnapshotFormat = async (file: string): Promise<SnapshotFormat> => {
  await requireSnapshotFile(file);
  const handle = await open(file, 'r');
  try {
    const head = Buffer.alloc(HEAD_BYTES);
    const { bytesRead } = await handle.read(head, 0, HEAD_BYTES, 0);
    return parseSnapshotFormat(head.subarray(0, bytesRead));
  } finally {
    await handle.close();
  }
};

/** Throws AppError `NOT_FOUND`, or `INVALID_INPUT` if the path is not a regular file. */
export const requireSnapshotFile = async (file: string): Promise<void> => {
  const stats = await stat(file).catch((cause: unknown) => {
    if (!isMissing(cause)) throw cause;
    throw new AppError('NOT_FOUND', {
      message: `the file ${file} does not exist`,
      hint: 'Specify the path of a backup file on this host.',
      cause,
    });
  });
  if (stats.isFile()) return;
  throw new AppError('INVALID_INPUT', {
    message: `${file} is not a regular file`,
    hint: 'Specify a backup file, for example quorate-20260606T031500Z.db.',
  });
};

const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR');

const AGE_MAGIC = 'age-encryption.org/v1\n';
const QUORATE_STANZA = /^.*\n-> quorate (?<keyId>\w+) (?<compression>\w+) (?<databaseBytes>\d+)\n/;
const GZIP_MAGIC = Buffer.from([0x1f, 0x8b, 0x08]);

/** The fields of Quorate's stanza in an encrypted file. */
type SnapshotHeader = {
  readonly compression: EncodingOptions['compression'];
  readonly keyId: string;
  /** The database size when the snapshot started, which is used to estimate the required disk space. */
  readonly databaseBytes: number;
};

type SnapshotKind = 'plain' | 'gzip' | 'encrypted';

/** Detects from its first bytes whether a file is plain, compressed or encrypted. */
export const detectSnapshotKind = (head: Buffer): SnapshotKind => {
  if (head.subarray(0, GZIP_MAGIC.length).equals(GZIP_MAGIC)) return 'gzip';
  return head.toString('latin1').startsWith(AGE_MAGIC) ? 'encrypted' : 'plain';
};

/** The size of the fixed gzip header. Quorate appends an extra field to the first one (RFC 1952, section 2.3.1.1). */
const GZIP_HEADER_BYTES = 10;
const GZIP_FLAG_EXTRA = 0x04;
const SIZE_FIELD_PREFIX = Buffer.from([0x0c, 0, 0x51, 0x44, 0x08, 0]);

/** Adds the database size to a gzip header as an extra field, so that readers can check for free disk space. */
const withDatabaseBytes = (gzip: Buffer, databaseBytes: number): Buffer => {
  const header = Buffer.from(gzip.subarray(0, GZIP_HEADER_BYTES));
  header.writeUInt8(GZIP_FLAG_EXTRA, 3);
  const size = Buffer.alloc(8);
  size.writeBigUInt64LE(BigInt(databaseBytes));
  return Buffer.concat([header, SIZE_FIELD_PREFIX, size, gzip.subarray(GZIP_HEADER_BYTES)]);
};

/** Returns null if the gzip header does not contain the database size. */
const parseDatabaseBytes = (head: Buffer): number | null => {
  const offset = GZIP_HEADER_BYTES + SIZE_FIELD_PREFIX.length;
  const hasSizeField =
    head.length >= offset + 8 &&
    head.readUInt8(3) === GZIP_FLAG_EXTRA &&
    head.subarray(GZIP_HEADER_BYTES, offset).equals(SIZE_FIELD_PREFIX);
  return hasSizeField ? Number(head.readBigUInt64LE(offset)) : null;
};
