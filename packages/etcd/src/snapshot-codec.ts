/**
 * From etcd's stream to what lies in the file, and back: both in pieces, with little of it in memory at a time.
 *
 * The first bytes of a file tell how the snapshot lies in it, so that it is read rightly wherever it was copied to and whatever its name is:
 * a database page (zeroes) as etcd wrote it; 1f 8b 08, an ordinary gzip file; or one line of text, `quorate-snapshot-v1 {…}`, then sealed chunks
 * (`sealed-chunks.ts`) of the snapshot or of its gzip file. The line is part of what the key of the chunks is made from: a changed one opens nothing.
 */
import { hkdfSync } from 'node:crypto';
import { open } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createGunzip, gzip } from 'node:zlib';
import { type EncodingWish, SNAPSHOT_COMPRESSIONS } from '@quorate/core/backup/encoding';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { openChunks, sealChunks } from './sealed-chunks';

/** A key of one file alone; pki makes it. */
export type FileKeyOf = { readonly keyId: string; readonly fileKey: Uint8Array; readonly wrapped: string };
/** What opens the key that stands in a file; pki knows which there are. */
export type OpenFileKey = {
  readonly open: (wrapped: { readonly keyId: string; readonly wrapped: string }) => Promise<Uint8Array>;
};

export type Encoding = {
  readonly compression: EncodingWish['compression'];
  /** Null: not encrypted. */
  readonly key: FileKeyOf | null;
  readonly databaseBytes: number;
};

/** Measured on a snapshot of JSON records: level 6 took 1.7 times as long, and the file was 3 % smaller. */
const GZIP_LEVEL = 1;
/** Each is a gzip file of its own; those behind one another are read as one (RFC 1952, 2.2). */
const MEMBER_BYTES = 1024 * 1024;
/** Compressed at once, on other threads than the daemon's own. One alone took twice as long on two processors. */
const MEMBERS_AT_ONCE = 3;
const PIECE_BYTES = 64 * 1024;
const compress = promisify(gzip);

/** What goes into the file for this stream. Throws what the stream throws. */
export async function* encodeSnapshot(
  plain: AsyncIterable<Uint8Array>,
  { compression, key, databaseBytes }: Encoding,
): AsyncGenerator<Uint8Array> {
  const body = compression === 'gzip' ? gzipped(plain, databaseBytes) : plain;
  if (key === null) return yield* body;
  const line = headerLine({ compression, keyId: key.keyId, wrapped: key.wrapped, databaseBytes });
  yield line;
  yield* sealChunks(payloadKey(key.fileKey, line), body);
}

/** The snapshot as etcd wrote it, from the whole file. Throws SNAPSHOT_CORRUPT, what `keys` throws, and what the stream throws. */
export async function* decodeSnapshot(
  stored: AsyncIterable<Uint8Array>,
  form: SnapshotForm,
  keys: OpenFileKey,
): AsyncGenerator<Uint8Array> {
  if (form.kind === 'plain') return yield* stored;
  if (form.kind === 'gzip') return yield* gunzipped(stored);
  const { header, line } = form;
  const opened = openChunks(payloadKey(await keys.open(header), line), behind(stored, line.length));
  yield* header.compression === 'gzip' ? gunzipped(opened) : opened;
}

async function* gzipped(plain: AsyncIterable<Uint8Array>, databaseBytes: number): AsyncGenerator<Uint8Array> {
  const underWay: Promise<Uint8Array>[] = [];
  let isFirst = true;
  for await (const piece of inMembers(plain)) {
    // All of it in one go: each piece of the result would wait for this thread.
    const compressed = compress(piece, { level: GZIP_LEVEL, chunkSize: MEMBER_BYTES });
    const member = isFirst ? compressed.then((first) => withDatabaseBytes(first, databaseBytes)) : compressed;
    isFirst = false;
    // Whoever waits for it hears of a failure; until then it must not count as unhandled.
    member.catch(() => undefined);
    underWay.push(member);
    if (underWay.length >= MEMBERS_AT_ONCE) yield (await underWay.shift()) as Uint8Array;
  }
  for (const member of underWay) yield await member;
}

/** Copies: what is compressed in the background is still read when the stream fills its buffer again. */
async function* inMembers(plain: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let member = Buffer.allocUnsafeSlow(MEMBER_BYTES);
  let bytes = 0;
  for await (const piece of plain) {
    for (let at = 0; at < piece.length; ) {
      const part = piece.subarray(at, at + MEMBER_BYTES - bytes);
      member.set(part, bytes);
      bytes += part.length;
      at += part.length;
      if (bytes < MEMBER_BYTES) continue;
      yield member;
      member = Buffer.allocUnsafeSlow(MEMBER_BYTES);
      bytes = 0;
    }
  }
  yield member.subarray(0, bytes);
}

async function* gunzipped(stored: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    const gunzip = createGunzip({ chunkSize: PIECE_BYTES });
    // What fails in the source fails in the reading below, too.
    const feeding = pipeline(Readable.from(stored, { objectMode: true, highWaterMark: 1 }), gunzip);
    feeding.catch(() => undefined);
    for await (const piece of gunzip) yield piece as Buffer;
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

async function* behind(stream: AsyncIterable<Uint8Array>, skipped: number): AsyncGenerator<Uint8Array> {
  let left = skipped;
  for await (const piece of stream) {
    const rest = piece.subarray(Math.min(left, piece.length));
    left -= piece.length - rest.length;
    if (rest.length > 0) yield rest;
  }
}

/** More is never read to find out. */
const HEAD_BYTES = 1_024;

const HeaderSchema: z.ZodType<SnapshotHeader> = z.object({
  compression: z.enum(SNAPSHOT_COMPRESSIONS),
  keyId: z.string().regex(/^[0-9a-f]{16}$/),
  wrapped: z.string(),
  databaseBytes: z.number().int().nonnegative(),
});

export type SnapshotForm =
  | { readonly kind: 'plain' }
  /** `databaseBytes`: of what it holds, about; null: others compressed it, or an earlier version. */
  | { readonly kind: 'gzip'; readonly databaseBytes: number | null }
  /** `line`: as it stands in the file, with its end. */
  | { readonly kind: 'sealed'; readonly header: SnapshotHeader; readonly line: Buffer };

/** From the first bytes of a file, a kilobyte if it has so many. Throws SNAPSHOT_CORRUPT for a line that cannot be read. */
export const formOf = (head: Buffer): SnapshotForm => {
  const kind = kindOf(head);
  if (kind === 'gzip') return { kind, databaseBytes: databaseBytesIn(head) };
  if (kind === 'plain') return { kind };
  const end = head.indexOf('\n');
  const header = HeaderSchema.safeParse(parseJson(head.subarray(MAGIC.length, Math.max(end, 0)).toString('utf8')));
  if (end !== -1 && header.success)
    return { kind: 'sealed', header: header.data, line: Buffer.from(head.subarray(0, end + 1)) };
  throw new AppError('SNAPSHOT_CORRUPT', { message: 'the header of the encrypted file is corrupt or truncated' });
};

/** The form of a file. Throws NOT_FOUND, INVALID_INPUT for what is no file, SNAPSHOT_CORRUPT, and what the file system throws. */
export const readForm = async (file: string): Promise<SnapshotForm> => {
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
    if (!(await handle.stat()).isFile())
      throw new AppError('INVALID_INPUT', {
        message: `${file} is not a regular file`,
        hint: 'Specify a backup file, for example quorate-20260606T031500Z.db.',
      });
    const head = Buffer.alloc(HEAD_BYTES);
    const { bytesRead } = await handle.read(head, 0, HEAD_BYTES, 0);
    return formOf(head.subarray(0, bytesRead));
  } finally {
    await handle.close();
  }
};

const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR');

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};

const MAGIC = 'quorate-snapshot-v1 ';
const GZIP = Buffer.from([0x1f, 0x8b, 0x08]);
const KEY_BYTES = 32;

/** What the first line of a sealed one says. */
type SnapshotHeader = {
  readonly compression: EncodingWish['compression'];
  readonly keyId: string;
  /** The key of this file, sealed with that cluster key. */
  readonly wrapped: string;
  /** Of etcd's database when the snapshot began: about what will be needed. */
  readonly databaseBytes: number;
};

type SnapshotKind = 'plain' | 'gzip' | 'sealed';

/** From the first bytes of a file. */
export const kindOf = (head: Buffer): SnapshotKind => {
  if (head.subarray(0, GZIP.length).equals(GZIP)) return 'gzip';
  return head.subarray(0, MAGIC.length).equals(Buffer.from(MAGIC)) ? 'sealed' : 'plain';
};

/** Where the first header of a gzip file ends, and a field of our own follows: what others wrote has none (RFC 1952, 2.3.1.1). */
const GZIP_HEADER_BYTES = 10;
const HAS_FIELDS = 0x04;
const FIELD = Buffer.from([0x0c, 0, 0x51, 0x44, 0x08, 0]);

/** The same gzip file, which tells whoever looks for room how large the database is. */
const withDatabaseBytes = (gzip: Buffer, databaseBytes: number): Buffer => {
  const header = Buffer.from(gzip.subarray(0, GZIP_HEADER_BYTES));
  header.writeUInt8(HAS_FIELDS, 3);
  const size = Buffer.alloc(8);
  size.writeBigUInt64LE(BigInt(databaseBytes));
  return Buffer.concat([header, FIELD, size, gzip.subarray(GZIP_HEADER_BYTES)]);
};

/** Null: it does not tell. */
const databaseBytesIn = (head: Buffer): number | null => {
  const at = GZIP_HEADER_BYTES + FIELD.length;
  const isTold =
    head.length >= at + 8 && head.readUInt8(3) === HAS_FIELDS && head.subarray(GZIP_HEADER_BYTES, at).equals(FIELD);
  return isTold ? Number(head.readBigUInt64LE(at)) : null;
};

export const headerLine = (header: SnapshotHeader): Buffer => Buffer.from(`${MAGIC}${JSON.stringify(header)}\n`);

/** What encrypts the chunks behind this line. */
const payloadKey = (fileKey: Uint8Array, line: Uint8Array): Buffer =>
  Buffer.from(hkdfSync('sha256', fileKey, line, 'quorate snapshot payload v1', KEY_BYTES));
