/**
 * The files of a member. They have the formats of bbolt and of etcd's write-ahead log (WAL), as far as Quorate's own
 * readers in `packages/etcd` use them, because restores and recoveries depend on those readers.
 */
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { crc32c } from '@quorate/etcd/crc32c';
import { readBuckets } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { walDirPath } from '@quorate/etcd/wal';
import { encodeWalRecord, scanWalFile, WAL_RECORD } from '@quorate/etcd/wal-record';
import { createInode, findEntry } from '../../kernel/files';
import type { FileSource } from '../../kernel/volume';
import type { RaftData } from './raft';
import type { Member, StateData } from './state';
import { encode, encodeVersion, Message } from './wire';

export type Identity = { readonly memberId: bigint; readonly clusterId: bigint };
type Element = readonly [key: string | Buffer, value: string | Buffer];

export const ETCD_VERSION = '3.6.17';
export const PAGE_BYTES = 4_096;
const HEADER_BYTES = 16;
const ELEMENTS_PER_LEAF = 500;
const ROOT_PAGE = 2;
/** The first page of each bucket. The model loads its state from the last one, which etcd does not have. */
const BUCKET_PAGES = { cluster: 3, members: 4, meta: 5, key: 6, model: 7 };
const HEAD_BYTES = BUCKET_PAGES.key * PAGE_BYTES;

export const walPath = (dataDir: string): string =>
  join(walDirPath(dataDir), `${'0'.repeat(16)}-${'0'.repeat(16)}.wal`);

const toUint64 = (value: number, order: 'BE' | 'LE'): Buffer => {
  const bytes = Buffer.alloc(8);
  bytes[`writeBigUInt64${order}`](BigInt(value));
  return bytes;
};

const toRevisionKey = (revision: number, index: number, suffix = ''): Buffer =>
  Buffer.concat([toUint64(revision, 'BE'), Buffer.from('_'), toUint64(index, 'BE'), Buffer.from(suffix)]);

const listWrites = ({ history, revision }: StateData['store']): Element[] => {
  const writes = history.map((version, index): Element => {
    const suffix = version.createRevision === 0 ? 't' : '';
    return [toRevisionKey(version.modRevision, index, suffix), encodeVersion(version)];
  });
  // etcdutl records a bumped revision as an entry without a value.
  if (revision > (history.at(-1)?.modRevision ?? 1)) writes.push([toRevisionKey(revision, 0), '']);
  return writes;
};

const encodeMetaPage = (id: number): Buffer => {
  const page = Buffer.alloc(PAGE_BYTES);
  const meta = page.subarray(HEADER_BYTES);
  page[0] = id;
  for (const [index, value] of [0xed0cdaed, 2, PAGE_BYTES].entries()) meta.writeUInt32LE(value, 4 * index);
  meta.writeUInt32LE(ROOT_PAGE, 16);
  meta.writeUInt32LE(HEAD_BYTES / PAGE_BYTES, 40);
  meta.writeUInt32LE(id + 1, 48);
  // The checksum is the 64-bit FNV-1a hash.
  const addByte = (hash: bigint, byte: number): bigint => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  meta.writeBigUInt64LE([...meta.subarray(0, 56)].reduce(addByte, 0xcbf29ce484222325n), 56);
  return page;
};

const META_PAGES = [0, 1].map(encodeMetaPage);

/** Encodes a branch or a leaf. A page without `data` is a branch. A large page continues in the following ones. */
const encodePage = (id: number, headers: readonly Buffer[], data?: readonly Buffer[]): Buffer => {
  const parts = [Buffer.alloc(HEADER_BYTES), ...headers, ...(data ?? [])];
  const pageCount = Math.ceil(parts.reduce((sum, { length }) => sum + length, 0) / PAGE_BYTES);
  const page = Buffer.concat(parts, pageCount * PAGE_BYTES);
  page.writeUInt32LE(id, 0);
  page.writeUInt16LE(data === undefined ? 1 : 2, 8);
  page.writeUInt16LE(headers.length, 10);
  page.writeUInt32LE(pageCount - 1, 12);
  return page;
};

const encodeLeaf = (id: number, elements: readonly Element[]): Buffer => {
  const data = elements.map(([key, value]) => [Buffer.from(key), Buffer.from(value)] as const);
  let offset = elements.length * HEADER_BYTES;
  const headers = data.map(([key, value], index) => {
    const header = Uint32Array.of(Number(id === ROOT_PAGE), offset - index * HEADER_BYTES, key.length, value.length);
    offset += key.length + value.length;
    return Buffer.from(header.buffer);
  });
  return encodePage(id, headers, data.flat());
};

/** Returns the first `HEAD_BYTES` of a database. They contain the small buckets, which a running daemon often reads. */
export const encodeDatabaseHead = ({ members, appliedIndex }: Pick<StateData, 'members' | 'appliedIndex'>): Buffer => {
  const listIds = (isLearner: boolean) =>
    members.filter((member) => member.isLearner === isLearner).map(({ id }) => id);
  const toBucket = ([name, page]: [string, number]): Element => [name, Buffer.concat([toUint64(page, 'LE')], 16)];
  const toRecord = ({ id, name, isLearner }: Member): Element => [id.toString(16), JSON.stringify({ name, isLearner })];
  return Buffer.concat([
    ...META_PAGES,
    encodeLeaf(ROOT_PAGE, Object.entries(BUCKET_PAGES).map(toBucket)),
    encodeLeaf(BUCKET_PAGES.cluster, [['clusterVersion', '3.6.0']]),
    encodeLeaf(BUCKET_PAGES.members, members.map(toRecord)),
    encodeLeaf(BUCKET_PAGES.meta, [
      ['confState', `{"voters":[${listIds(false)}],"learners":[${listIds(true)}]}`],
      ['consistent_index', toUint64(appliedIndex, 'BE')],
      ['storageVersion', '3.6.0'],
    ]),
  ]);
};

export const encodeDatabase = (state: StateData): Buffer => {
  const writes = listWrites(state.store);
  const leaves = [encodeLeaf(BUCKET_PAGES.model, [['state', serialize(state)]])];
  const branches: Buffer[] = [];
  let page = BUCKET_PAGES.model;
  for (let start = 0; start < writes.length; start += ELEMENTS_PER_LEAF) {
    page += (leaves.at(-1)?.length ?? 0) / PAGE_BYTES;
    leaves.push(encodeLeaf(page, writes.slice(start, start + ELEMENTS_PER_LEAF)));
    branches.push(Buffer.concat([Buffer.alloc(8), toUint64(page, 'LE')]));
  }
  return Buffer.concat([encodeDatabaseHead(state), encodePage(BUCKET_PAGES.key, branches), ...leaves]);
};

/** Reads a database or a snapshot. Throws if the file is missing or corrupt. */
export const readDatabase = async (file: string): Promise<StateData> => {
  const state = (await readBuckets(file, ['model'])).get('model')?.get('state');
  return deserialize(state ?? Buffer.alloc(0));
};

export const encodeWal = ({ memberId, clusterId }: Identity, data: RaftData): Buffer => {
  const records: (readonly [number, Buffer])[] = [
    [WAL_RECORD.metadata, encode({ 1: memberId, 2: clusterId })],
    [WAL_RECORD.snapshot, encode({ 1: data.baseIndex, 2: data.baseTerm })],
    ...data.entries.map(
      (entry, offset) =>
        [WAL_RECORD.entry, encode({ 2: entry.term, 3: data.baseIndex + offset + 1, 4: serialize(entry) })] as const,
    ),
    [WAL_RECORD.state, encode({ 1: data.term, 2: data.vote, 3: data.commitIndex })],
  ];
  let crc = 0;
  return Buffer.concat(
    records.map(([type, content]) => {
      const record = encodeWalRecord(type, content, crc);
      crc = crc32c(crc, content);
      return record;
    }),
  );
};

/** Returns null if the member has no log yet. Throws if the log is corrupt. */
export const readWal = (dataDir: string): { readonly identity: Identity; readonly data: RaftData } | null => {
  if (!existsSync(walPath(dataDir))) return null;
  const identity = { memberId: 0n, clusterId: 0n };
  const data: RaftData = { term: 0, vote: 0n, commitIndex: 0, baseIndex: 0, baseTerm: 0, entries: [] };
  scanWalFile(readFileSync(walPath(dataDir)), 0, (type, content) => {
    const record = new Message(content, [4]);
    if (type === WAL_RECORD.metadata) Object.assign(identity, { memberId: record.long(1), clusterId: record.long(2) });
    if (type === WAL_RECORD.snapshot) Object.assign(data, { baseIndex: record.number(1), baseTerm: record.number(2) });
    if (type === WAL_RECORD.entry) data.entries.push(deserialize(record.list(4)[0] ?? content));
    if (type === WAL_RECORD.state)
      Object.assign(data, { term: record.number(1), vote: record.long(2), commitIndex: record.number(3) });
  });
  return { identity, data };
};

type LiveFile = {
  /** Returns a value that changes whenever the content does. */
  readonly getVersion: () => unknown;
  readonly encode: () => Buffer;
  readonly encodeHead?: () => Buffer;
  readonly estimateBytes: () => number;
};

/** Makes the files of a member show the current content of a running model, which is encoded only when it is read. */
export const attachFiles = (
  dataDir: string,
  files: { wal: LiveFile; database: LiveFile },
  getMtimeMs: () => number,
): void => {
  for (const [path, file] of [
    [databaseFilePath(dataDir), files.database] as const,
    [walPath(dataDir), files.wal] as const,
  ]) {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const entry = findEntry(path, 'open');
    const inode = entry.inode ?? createInode(entry, 'file', 0o600);
    let cache: { readonly version: unknown; readonly bytes: Buffer } | undefined;
    const findCached = () => (cache !== undefined && cache.version === file.getVersion() ? cache.bytes : undefined);
    let head: typeof cache;
    const read: FileSource['read'] = (end = Number.POSITIVE_INFINITY) => {
      if (end <= HEAD_BYTES && file.encodeHead !== undefined) {
        const version = file.getVersion();
        if (head === undefined || head.version !== version) head = { version, bytes: file.encodeHead() };
        return head.bytes;
      }
      cache = { version: file.getVersion(), bytes: findCached() ?? file.encode() };
      return cache.bytes;
    };
    inode.source = { read, size: () => findCached()?.length ?? file.estimateBytes(), mtimeMs: getMtimeMs };
    inode.volume.flush(inode);
  }
};
