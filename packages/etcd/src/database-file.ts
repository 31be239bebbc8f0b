/**
 * A read-only parser for etcd's bbolt database file. It reads small buckets even while etcd is running, and reads the
 * key history of a stopped member. A bbolt file is a B+tree of pages with two meta pages, of which the newer valid one
 * applies.
 */

import { fromBinary } from '@bufbuild/protobuf';
import { AppError } from '@quorate/core/errors/app-error';
import { type FileHandle, open } from '@quorate/kit/isolated-fs';
import type { KeyValue } from './api';
import { KeyValueSchema } from './gen/kv_pb';

const MAGIC = 0xed0cdaed;
const VERSION = 2;
/** The size of a page header: page ID, flags, element count and number of overflow pages. */
const PAGE_HEADER_BYTES = 16;
const ELEMENT_BYTES = 16;
/** The size of the header that precedes the page of an inline bucket, which is stored inside its parent. */
const BUCKET_HEADER_BYTES = 16;
const BRANCH_PAGE = 0x01;
const IS_BUCKET = 0x01;
/** The first meta page contains the page size. If that page is invalid, the second is at one of these offsets. */
const PAGE_SIZES = [4096, 8192, 16_384, 32_768, 65_536];
/** A read is retried if etcd commits during the read. All attempts fail only under very frequent commits. */
const MAX_ATTEMPTS = 10;

/** A bbolt meta page. `pages` is the number of pages that the file must contain, and `txid` is the transaction ID. */
type MetaPage = { readonly pageSize: number; readonly root: bigint; readonly pages: bigint; readonly txid: bigint };
type Element = { readonly isBucket: boolean; readonly key: Buffer; readonly value: Buffer };
type Bucket = ReadonlyMap<string, Buffer>;

/**
 * Reads the named buckets. A bucket that does not exist is omitted from the result.
 * @throws AppError `DATA_DIR_CORRUPT` if the file is not a valid database. File system errors are passed through.
 */
export const readBuckets = async (file: string, names: readonly string[]): Promise<ReadonlyMap<string, Bucket>> => {
  const handle = await open(file, 'r');
  const read = createFileReader(handle);
  try {
    for (let attempt = 1; ; attempt += 1) {
      const meta = await readMetaPage(read, file);
      if ((await handle.stat()).size < Number(meta.pages) * meta.pageSize)
        throw corruptFileError(file, 'the file is truncated');
      const result = await readTree(failOnConcurrentWrite(read, meta, file), meta, names).then(
        (buckets) => ({ buckets }),
        (cause: unknown) => ({ cause }),
      );
      // etcd reuses this tree's pages no earlier than in the second transaction after it, and writes those pages before
      // it updates the meta page.
      const isUnchanged = (await readMetaPage(read, file)).txid - meta.txid < (attempt === MAX_ATTEMPTS ? 2n : 1n);
      if (isUnchanged && 'buckets' in result) return result.buckets;
      if (isUnchanged || attempt === MAX_ATTEMPTS)
        throw corruptFileError(
          file,
          'the database pages are inconsistent',
          'cause' in result ? result.cause : undefined,
        );
    }
  } finally {
    await handle.close();
  }
};

const READS_PER_CHECK = 16;

/**
 * Wraps `read` so that it fails as soon as etcd may have overwritten pages of the tree. An overwritten page could
 * otherwise lead the traversal into the key history, which can be a gigabyte in size.
 */
const failOnConcurrentWrite = (read: Read, meta: MetaPage, file: string): Read => {
  let reads = 0;
  return async (position, length) => {
    reads += 1;
    if (reads % READS_PER_CHECK === 0 && (await readMetaPage(read, file)).txid >= meta.txid + 2n)
      throw new RangeError('etcd modified the database during the read');
    return read(position, length);
  };
};

/** The bucket with etcd's key history. Its keys are revisions, and a tombstone has an extra marker byte. */
const HISTORY_BUCKET = 'key';
const REVISION_BYTES = 17;

/** A write to a key. `value` is null if the key was deleted. */
export type KeyWrite = { readonly key: string; readonly value: Uint8Array | null };

/**
 * Yields the uncompacted writes to keys that match `isWanted`, newest first. Throws the same errors as `readBuckets`.
 */
export async function* readNewestFirst(file: string, isWanted: (key: string) => boolean): AsyncGenerator<KeyWrite> {
  for await (const { key, kv } of walkHistory(file, { matches: isWanted, afterRevision: 0n }, LARGE_BLOCK_BYTES))
    yield { key, value: kv?.value ?? null };
}

type HistoryFilter = { readonly matches: (key: string) => boolean; readonly afterRevision: bigint };

/**
 * Returns the latest version of each matching key that was written after `afterRevision`, or null for a key that was
 * deleted. With revision 0, the function reads the whole file. Throws the same errors as `readBuckets`.
 */
export const readLatestWrites = async (file: string, filter: HistoryFilter): Promise<Map<string, KeyValue | null>> => {
  const latest = new Map<string, KeyValue | null>();
  const matches = (key: string): boolean => !latest.has(key) && filter.matches(key);
  // The value is copied, because it would otherwise keep its whole block in memory.
  for await (const { key, kv } of walkHistory(file, { ...filter, matches }, SMALL_BLOCK_BYTES))
    latest.set(key, kv && { ...kv, value: Buffer.from(kv.value) });
  return latest;
};

async function* walkHistory(
  file: string,
  { matches, afterRevision }: HistoryFilter,
  blockBytes: number,
): AsyncGenerator<{ readonly key: string; readonly kv: KeyValue | null }> {
  const handle = await open(file, 'r');
  const read = withBlockCache(createFileReader(handle), blockBytes);
  try {
    const meta = await readMetaPage(read, file);
    const root = await findBucket(read, meta, HISTORY_BUCKET);
    if (root === null) return;
    for await (const { key: revision, value: record } of walk(read, { meta, page: root, isReversed: true })) {
      if (afterRevision > 0n && revision.readBigUInt64BE(0) <= afterRevision) return;
      // A restore that bumps the revision leaves an entry without a value.
      if (record.length === 0) continue;
      const key = parseRecordKey(record);
      if (!matches(key)) continue;
      const { value, createRevision, modRevision, lease } = fromBinary(KeyValueSchema, record);
      yield { key, kv: revision.length > REVISION_BYTES ? null : { key, value, createRevision, modRevision, lease } };
    }
  } catch (cause) {
    throw cause instanceof RangeError ? corruptFileError(file, 'the database pages are inconsistent', cause) : cause;
  } finally {
    await handle.close();
  }
}

/**
 * Returns the latest revision in the file. Starting etcd to query it would be inexact, because etcd may write on its
 * own. Throws the same errors as `readBuckets`.
 */
export const readRevision = async (file: string): Promise<bigint> => {
  const handle = await open(file, 'r');
  const read = createFileReader(handle);
  try {
    const meta = await readMetaPage(read, file);
    const root = await findBucket(read, meta, HISTORY_BUCKET);
    if (root !== null)
      for await (const { key } of walk(read, { meta, page: root, isReversed: true })) return key.readBigUInt64BE(0);
    return 0n;
  } finally {
    await handle.close();
  }
};

/** Extracts the key from an encoded KeyValue message, in which it is the first, length-prefixed field. */
const parseRecordKey = (record: Buffer): string => {
  let byteOffset = 1;
  let length = 0;
  for (let shift = 0; ; shift += 7) {
    const byte = record.readUInt8(byteOffset);
    byteOffset += 1;
    length += (byte & 0x7f) * 2 ** shift;
    if (byte < 0x80) return record.toString('utf8', byteOffset, byteOffset + length);
  }
};

const readMetaPage = async (read: Read, file: string): Promise<MetaPage> => {
  const first = parseMetaPage(await read(0, PAGE_HEADER_BYTES + 64));
  for (const pageSize of first === null ? PAGE_SIZES : [first.pageSize]) {
    const second = parseMetaPage(await read(pageSize, PAGE_HEADER_BYTES + 64));
    if (second !== null && (first === null || second.txid > first.txid)) return second;
  }
  if (first === null) throw corruptFileError(file, 'both meta pages are invalid');
  return first;
};

/** Returns null if the page is partially written or is not a meta page. */
const parseMetaPage = (page: Buffer): MetaPage | null => {
  if (page.length < PAGE_HEADER_BYTES + 64) return null;
  const meta = page.subarray(PAGE_HEADER_BYTES);
  if (
    meta.readUInt32LE(0) !== MAGIC ||
    meta.readUInt32LE(4) !== VERSION ||
    meta.readBigUInt64LE(56) !== fnv1a(meta.subarray(0, 56))
  )
    return null;
  return {
    pageSize: meta.readUInt32LE(8),
    root: meta.readBigUInt64LE(16),
    pages: meta.readBigUInt64LE(40),
    txid: meta.readBigUInt64LE(48),
  };
};

const readTree = async (read: Read, meta: MetaPage, names: readonly string[]): Promise<ReadonlyMap<string, Bucket>> => {
  const buckets = new Map<string, Bucket>();
  for (const name of names) {
    const page = await findBucket(read, meta, name);
    if (page === null) continue;
    const bucket = new Map<string, Buffer>();
    for await (const { key, value } of walk(read, { meta, page })) bucket.set(key.toString('utf8'), value);
    buckets.set(name, bucket);
  }
  return buckets;
};

/** Returns the bucket's root page, or null if the bucket does not exist. */
const findBucket = async (read: Read, meta: MetaPage, name: string): Promise<Buffer | null> => {
  for await (const { isBucket, key, value } of walk(read, { meta, page: await readPage(read, meta, meta.root) })) {
    if (!isBucket || key.toString('utf8') !== name) continue;
    const root = value.readBigUInt64LE(0);
    return root === 0n ? value.subarray(BUCKET_HEADER_BYTES) : await readPage(read, meta, root);
  }
  return null;
};

type WalkOptions = { readonly meta: MetaPage; readonly page: Buffer; readonly isReversed?: boolean };

async function* walk(read: Read, { meta, page, isReversed = false }: WalkOptions): AsyncGenerator<Element> {
  const isBranch = (page.readUInt16LE(8) & BRANCH_PAGE) !== 0;
  const count = page.readUInt16LE(10);
  for (let index = 0; index < count; index += 1) {
    const byteOffset = PAGE_HEADER_BYTES + (isReversed ? count - 1 - index : index) * ELEMENT_BYTES;
    if (isBranch) {
      yield* walk(read, { meta, page: await readPage(read, meta, page.readBigUInt64LE(byteOffset + 8)), isReversed });
      continue;
    }
    const [kind, position, keyBytes, valueBytes] = [0, 4, 8, 12].map((offset) =>
      page.readUInt32LE(byteOffset + offset),
    ) as [number, number, number, number];
    const start = byteOffset + position;
    const end = start + keyBytes + valueBytes;
    if (end > page.length) throw new RangeError('a database element extends beyond its page');
    yield {
      isBucket: (kind & IS_BUCKET) !== 0,
      key: page.subarray(start, start + keyBytes),
      value: page.subarray(start + keyBytes, end),
    };
  }
}

const readPage = async (read: Read, { pageSize }: MetaPage, pageId: bigint): Promise<Buffer> => {
  const byteOffset = Number(pageId) * pageSize;
  const page = await read(byteOffset, pageSize);
  if (page.length < pageSize || page.readBigUInt64LE(0) !== pageId)
    throw new RangeError(`database page ${pageId} is missing`);
  const overflowPages = page.readUInt32LE(12);
  return overflowPages === 0 ? page : read(byteOffset, (overflowPages + 1) * pageSize);
};

/** Reads bytes at a position. The result is shorter than `length` at the end of the file. */
type Read = (position: number, length: number) => Promise<Buffer>;

const createFileReader =
  (handle: FileHandle): Read =>
  async (position, length) => {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, position);
    return buffer.subarray(0, bytesRead);
  };

const LARGE_BLOCK_BYTES = 512 * 1024;
/** Old pages are scattered by compactions, so a read of the whole file would waste most of a large block. */
const SMALL_BLOCK_BYTES = 64 * 1024;
const CACHE_BYTES = 4 * 1024 * 1024;

/**
 * Caches reads in large blocks, because thousands of single-page reads take seconds and pages that were written
 * together are adjacent. Use this only for a file that is not being modified.
 */
const withBlockCache = (read: Read, blockBytes: number): Read => {
  const blocks = new Map<number, Buffer>();
  const blockAt = async (start: number): Promise<Buffer> => {
    const block = blocks.get(start) ?? (await read(start, blockBytes));
    const [oldest] = blocks.keys();
    if (!blocks.has(start) && blocks.size * blockBytes >= CACHE_BYTES && oldest !== undefined) blocks.delete(oldest);
    blocks.set(start, block);
    return block;
  };
  return async (position, length) => {
    const from = position % blockBytes;
    if (from + length > blockBytes) return read(position, length);
    return (await blockAt(position - from)).subarray(from, from + length);
  };
};

const fnv1a = (bytes: Uint8Array): bigint => {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
};

export const corruptFileError = (file: string, reason: string, cause?: unknown): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${file} is corrupt: ${reason}`,
    ...(cause === undefined ? {} : { cause }),
    data: { file },
  });
