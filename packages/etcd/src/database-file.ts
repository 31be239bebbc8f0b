/**
 * Reads etcd's database without etcd: small buckets of a member that is stopped, or beside one that runs; and what was written last, of one that is stopped.
 * The file is bbolt's: pages in a tree, and two head pages, of which the newer whole one counts. Reads only.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { fromBinary } from '@bufbuild/protobuf';
import { AppError } from '@quorate/core/errors/app-error';
import { KeyValueSchema } from './gen/kv_pb';

const MAGIC = 0xed0cdaed;
const VERSION = 2;
/** Before the elements of every page: its number, its kind, how many elements it has, how many pages go on with it. */
const PAGE_HEAD = 16;
const ELEMENT = 16;
/** Before the page of a bucket that is so small that it lies within its parent. */
const BUCKET_HEAD = 16;
const BRANCH_PAGE = 0x01;
const IS_BUCKET = 0x01;
/** The first head page tells how large pages are; where it is torn, the second one lies at one of these. */
const PAGE_SIZES = [4096, 8192, 16_384, 32_768, 65_536];
/** While etcd writes; it takes many changes to come in between. */
const TRIES = 10;

/** `pages`: how many the file has to hold. */
type Head = { readonly pageSize: number; readonly root: bigint; readonly pages: bigint; readonly change: bigint };
type Element = { readonly isBucket: boolean; readonly key: Buffer; readonly value: Buffer };
type Bucket = ReadonlyMap<string, Buffer>;

/** The named buckets, by name; one that does not exist is missing. Throws DATA_DIR_CORRUPT for what is no whole database, and what the file system says. */
export const readBuckets = async (file: string, names: readonly string[]): Promise<ReadonlyMap<string, Bucket>> => {
  const handle = await open(file, 'r');
  const read = pagesOf(handle);
  try {
    for (let attempt = 1; ; attempt += 1) {
      const head = await readHead(read, file);
      if ((await handle.stat()).size < Number(head.pages) * head.pageSize) throw damaged(file, 'the file is truncated');
      const found = await readTree(whileSteady(read, head, file), head, names).then(
        (buckets) => ({ buckets }),
        (cause: unknown) => ({ cause }),
      );
      // etcd writes over pages of this tree with the second change after it, at the earliest; and does so before the head tells of that change.
      const isSteady = (await readHead(read, file)).change - head.change < (attempt === TRIES ? 2n : 1n);
      if (isSteady && 'buckets' in found) return found.buckets;
      if (isSteady || attempt === TRIES)
        throw damaged(file, 'the database pages are inconsistent', 'cause' in found ? found.cause : undefined);
    }
  } finally {
    await handle.close();
  }
};

const PAGES_UNCHECKED = 16;

/** A page that etcd has written over may lead into its whole history, a gigabyte of it: a walk that takes long ends as soon as that can have happened. */
const whileSteady = (read: Read, head: Head, file: string): Read => {
  let reads = 0;
  return async (position, length) => {
    reads += 1;
    if (reads % PAGES_UNCHECKED === 0 && (await readHead(read, file)).change >= head.change + 2n)
      throw new RangeError('etcd modified the database during the read');
    return read(position, length);
  };
};

/** Keys of etcd's history are revisions; one that deletes has a mark behind it. */
const HISTORY = 'key';
const REVISION_BYTES = 17;

/** A write to a key; `value` null: it was deleted. */
export type Written = { readonly key: string; readonly value: Uint8Array | null };

/** What was written to keys that are wanted, the newest first, as far back as etcd keeps it. Throws as `readBuckets` does. */
export async function* readNewestFirst(file: string, isWanted: (key: string) => boolean): AsyncGenerator<Written> {
  const handle = await open(file, 'r');
  const read = inBlocks(pagesOf(handle));
  try {
    const head = await readHead(read, file);
    const root = await findBucket(read, head, HISTORY);
    if (root === null) return;
    for await (const { key: revision, value } of walk(read, { head, page: root, isReversed: true })) {
      // Where a restore has raised the revision there is no record.
      if (value.length === 0) continue;
      const key = keyIn(value);
      if (isWanted(key))
        yield { key, value: revision.length > REVISION_BYTES ? null : fromBinary(KeyValueSchema, value).value };
    }
  } catch (cause) {
    throw cause instanceof RangeError ? damaged(file, 'the database pages are inconsistent', cause) : cause;
  } finally {
    await handle.close();
  }
}

/** The newest revision that it holds, exactly: an etcd that serves it may write by itself. Throws as `readBuckets` does. */
export const readRevision = async (file: string): Promise<bigint> => {
  const handle = await open(file, 'r');
  const read = pagesOf(handle);
  try {
    const head = await readHead(read, file);
    const root = await findBucket(read, head, HISTORY);
    if (root !== null)
      for await (const { key } of walk(read, { head, page: root, isReversed: true })) return key.readBigUInt64BE(0);
    return 0n;
  } finally {
    await handle.close();
  }
};

/** The first field of a stored record: the key, behind its length. */
const keyIn = (record: Buffer): string => {
  let at = 1;
  let length = 0;
  for (let shift = 0; ; shift += 7) {
    const byte = record.readUInt8(at);
    at += 1;
    length += (byte & 0x7f) * 2 ** shift;
    if (byte < 0x80) return record.toString('utf8', at, at + length);
  }
};

const readHead = async (read: Read, file: string): Promise<Head> => {
  const first = parseHead(await read(0, PAGE_HEAD + 64));
  for (const pageSize of first === null ? PAGE_SIZES : [first.pageSize]) {
    const second = parseHead(await read(pageSize, PAGE_HEAD + 64));
    if (second !== null && (first === null || second.change > first.change)) return second;
  }
  if (first === null) throw damaged(file, 'both meta pages are invalid');
  return first;
};

/** Null for one that is torn, or no head page. */
const parseHead = (page: Buffer): Head | null => {
  if (page.length < PAGE_HEAD + 64) return null;
  const head = page.subarray(PAGE_HEAD);
  if (
    head.readUInt32LE(0) !== MAGIC ||
    head.readUInt32LE(4) !== VERSION ||
    head.readBigUInt64LE(56) !== fnv1a(head.subarray(0, 56))
  )
    return null;
  return {
    pageSize: head.readUInt32LE(8),
    root: head.readBigUInt64LE(16),
    pages: head.readBigUInt64LE(40),
    change: head.readBigUInt64LE(48),
  };
};

const readTree = async (read: Read, head: Head, names: readonly string[]): Promise<ReadonlyMap<string, Bucket>> => {
  const buckets = new Map<string, Bucket>();
  for (const name of names) {
    const page = await findBucket(read, head, name);
    if (page === null) continue;
    const bucket = new Map<string, Buffer>();
    for await (const { key, value } of walk(read, { head, page })) bucket.set(key.toString('utf8'), value);
    buckets.set(name, bucket);
  }
  return buckets;
};

/** Its first page; null: there is no such bucket. */
const findBucket = async (read: Read, head: Head, name: string): Promise<Buffer | null> => {
  for await (const { isBucket, key, value } of walk(read, { head, page: await readPage(read, head, head.root) })) {
    if (!isBucket || key.toString('utf8') !== name) continue;
    const root = value.readBigUInt64LE(0);
    return root === 0n ? value.subarray(BUCKET_HEAD) : await readPage(read, head, root);
  }
  return null;
};

type Walking = { readonly head: Head; readonly page: Buffer; readonly isReversed?: boolean };

async function* walk(read: Read, { head, page, isReversed = false }: Walking): AsyncGenerator<Element> {
  const isBranch = (page.readUInt16LE(8) & BRANCH_PAGE) !== 0;
  const count = page.readUInt16LE(10);
  for (let index = 0; index < count; index += 1) {
    const at = PAGE_HEAD + (isReversed ? count - 1 - index : index) * ELEMENT;
    if (isBranch) {
      yield* walk(read, { head, page: await readPage(read, head, page.readBigUInt64LE(at + 8)), isReversed });
      continue;
    }
    const [kind, position, keyBytes, valueBytes] = [0, 4, 8, 12].map((offset) => page.readUInt32LE(at + offset)) as [
      number,
      number,
      number,
      number,
    ];
    const start = at + position;
    const end = start + keyBytes + valueBytes;
    if (end > page.length) throw new RangeError('a database element extends beyond its page');
    yield {
      isBucket: (kind & IS_BUCKET) !== 0,
      key: page.subarray(start, start + keyBytes),
      value: page.subarray(start + keyBytes, end),
    };
  }
}

const readPage = async (read: Read, { pageSize }: Head, number: bigint): Promise<Buffer> => {
  const at = Number(number) * pageSize;
  const page = await read(at, pageSize);
  if (page.length < pageSize || page.readBigUInt64LE(0) !== number)
    throw new RangeError(`database page ${number} is missing`);
  const more = page.readUInt32LE(12);
  return more === 0 ? page : read(at, (more + 1) * pageSize);
};

/** Bytes from a position on: fewer at the end of the file. */
type Read = (position: number, length: number) => Promise<Buffer>;

const pagesOf =
  (handle: FileHandle): Read =>
  async (position, length) => {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, position);
    return buffer.subarray(0, bytesRead);
  };

const BLOCK_BYTES = 512 * 1024;
const BLOCKS = 8;

/** Of a file that nobody writes to: pages that were written together lie together, and thousands of them read one by one take seconds. */
const inBlocks = (read: Read): Read => {
  const blocks = new Map<number, Buffer>();
  const blockAt = async (start: number): Promise<Buffer> => {
    const block = blocks.get(start) ?? (await read(start, BLOCK_BYTES));
    const [oldest] = blocks.keys();
    if (!blocks.has(start) && blocks.size === BLOCKS && oldest !== undefined) blocks.delete(oldest);
    blocks.set(start, block);
    return block;
  };
  return async (position, length) => {
    const from = position % BLOCK_BYTES;
    if (from + length > BLOCK_BYTES) return read(position, length);
    return (await blockAt(position - from)).subarray(from, from + length);
  };
};

const fnv1a = (bytes: Uint8Array): bigint => {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
};

const damaged = (file: string, why: string, cause?: unknown): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${file} is corrupt: ${why}`,
    ...(cause === undefined ? {} : { cause }),
    data: { file },
  });
