/**
 * What the write-ahead log of a stopped member says: how far its log goes, and how much of that it knows to be committed. Reads only, but for
 * `commitWalTail`, which is for a copy.
 */
import { open, readdir, readFile, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import {
  encodeWalRecord,
  readNumbers,
  scanWalFile,
  skimRecords,
  varintField,
  WAL_RECORD,
  type WalEnd,
} from './wal-record';

export type WalFacts = {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The newest term this member has heard of. */
  readonly term: bigint;
  readonly vote: bigint;
  /** The newest entry that it knew to be committed. What follows in its log may have been acknowledged all the same. */
  readonly commitIndex: bigint;
  /** Term and index of its last entry: raft's own measure of whose log is the newest. */
  readonly lastTerm: bigint;
  readonly lastIndex: bigint;
  readonly lastWriteAtMs: number;
  /** Where its last file ends. */
  readonly end: WalEnd & { readonly file: string };
};

type Draft = { -readonly [Field in Exclude<keyof WalFacts, 'end' | 'lastWriteAtMs'>]: bigint };

export const walDirOf = (etcdDir: string): string => join(etcdDir, 'member', 'wal');

/** Checks every byte: some five files of 64 MB, after a while of use. Throws DATA_DIR_CORRUPT when there is no log, or when it is damaged. */
export const readWal = async (etcdDir: string): Promise<WalFacts> => {
  const directory = walDirOf(etcdDir);
  const files = await filesOf(directory);
  const facts = blank();
  let end: WalFacts['end'] = { file: '', offset: 0, crc: 0, isTorn: false };
  let lastWriteAtMs = 0;
  for (const name of files) {
    const file = join(directory, name);
    if (end.isTorn) throw damaged(end.file, 'a segment other than the last one ends with a partial record');
    end = { file, ...scan(await readFile(file), { file, crc: end.crc, facts }) };
    // Files are preallocated: only their times tell when they were written.
    lastWriteAtMs = Math.max(lastWriteAtMs, (await stat(file)).mtimeMs);
  }
  if (files.length === 0) throw damaged(directory, 'the write-ahead log is missing');
  if (facts.memberId === 0n) throw damaged(directory, 'the write-ahead log does not contain a member ID');
  return { ...facts, lastWriteAtMs: Math.round(lastWriteAtMs), end };
};

const PIECE_BYTES = 1_048_576;

/** `isPlain`: it ends as a log does that is whole. */
export type SkimmedWal = Omit<WalFacts, 'end'> & { readonly isPlain: boolean };

/**
 * What `readWal` says, without its proof: reads the newest file of the log, seldom more, and leaves most checksums to etcd. For every start, and for whoever
 * waits for an answer. Null: there is no log, or it holds no entry.
 */
export const skimWal = async (etcdDir: string): Promise<SkimmedWal | null> => {
  const directory = walDirOf(etcdDir);
  const skimmed: SkimmedFile[] = [];
  for (const name of (await filesOf(directory)).reverse()) {
    skimmed.unshift(await skimFile(join(directory, name)));
    if (skimmed[0]?.records.some(({ type }) => type === WAL_RECORD.entry)) break;
  }
  const facts = blank();
  for (const { type, numbers } of skimmed.flatMap(({ records }) => records)) note(facts, type, numbers);
  const lastWriteAtMs = Math.round(Math.max(...skimmed.map(({ writtenAtMs }) => writtenAtMs)));
  return facts.lastIndex === 0n ? null : { ...facts, lastWriteAtMs, isPlain: skimmed.every(({ isPlain }) => isPlain) };
};

/** Skims the log, and reads all of it only where that leaves a doubt. Throws as `readWal` does. */
export const lookAtWal = async (etcdDir: string): Promise<Omit<WalFacts, 'end'>> => {
  const skimmed = await skimWal(etcdDir);
  return skimmed?.isPlain && skimmed.memberId !== 0n ? skimmed : readWal(etcdDir);
};

type Numbers = ReturnType<typeof readNumbers>;
type SkimmedFile = {
  readonly records: readonly { type: number; numbers: Numbers }[];
  readonly isPlain: boolean;
  readonly writtenAtMs: number;
};

const skimFile = async (file: string): Promise<SkimmedFile> => {
  const records: SkimmedFile['records'][number][] = [];
  const handle = await open(file);
  try {
    for (let rest: Buffer = Buffer.alloc(0); ; ) {
      const { bytesRead, buffer } = await handle.read(Buffer.allocUnsafe(PIECE_BYTES), 0, PIECE_BYTES);
      const bytes = Buffer.concat([rest, buffer.subarray(0, bytesRead)]);
      const { offset, end } = skimRecords(bytes, (type, data) => records.push({ type, numbers: readNumbers(data) }));
      rest = bytes.subarray(offset);
      if (end !== 'more' || bytesRead === 0)
        return { records, isPlain: end === 'zeros' || rest.length === 0, writtenAtMs: (await handle.stat()).mtimeMs };
    }
  } finally {
    await handle.close();
  }
};

const filesOf = async (directory: string): Promise<string[]> =>
  (await readdir(directory).catch(() => [])).filter((name) => /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$/.test(name)).sort();

const blank = (): Draft => ({
  memberId: 0n,
  clusterId: 0n,
  term: 0n,
  vote: 0n,
  commitIndex: 0n,
  lastTerm: 0n,
  lastIndex: 0n,
});

/**
 * Marks every entry of the log as committed. For a copy of the last survivor: an entry that a lost leader acknowledged may lie in this log as not
 * yet known to be committed, and etcd's "--force-new-cluster" would drop it.
 */
export const commitWalTail = async (etcdDir: string): Promise<WalFacts> => {
  const facts = await readWal(etcdDir);
  const { file, offset, crc, isTorn } = facts.end;
  if (isTorn) await truncate(file, offset);
  if (facts.commitIndex >= facts.lastIndex) return facts;
  const state = Buffer.concat([
    varintField(1, facts.term),
    varintField(2, facts.vote),
    varintField(3, facts.lastIndex),
  ]);
  const handle = await open(file, 'r+');
  try {
    const record = encodeWalRecord(WAL_RECORD.state, state, crc);
    await handle.write(record, 0, record.length, offset);
    await handle.sync();
  } finally {
    await handle.close();
  }
  return readWal(etcdDir);
};

const scan = (bytes: Uint8Array, { file, crc, facts }: { file: string; crc: number; facts: Draft }): WalEnd => {
  try {
    return scanWalFile(bytes, crc, (type, data) => note(facts, type, readNumbers(data)));
  } catch (cause) {
    throw damaged(file, 'a record does not match its checksum', cause);
  }
};

const note = (facts: Draft, type: number, numbers: Numbers): void => {
  if (numbers === null)
    throw new AppError('DATA_DIR_CORRUPT', { message: `cannot parse a write-ahead log record of type ${type}` });
  const number = (field: number): bigint => numbers.get(field) ?? 0n;
  if (type === WAL_RECORD.metadata) Object.assign(facts, { memberId: number(1), clusterId: number(2) });
  if (type === WAL_RECORD.state) Object.assign(facts, { term: number(1), vote: number(2), commitIndex: number(3) });
  // A later entry with a lower index takes the place of all that followed it.
  if (type === WAL_RECORD.entry) Object.assign(facts, { lastTerm: number(2), lastIndex: number(3) });
  if (type === WAL_RECORD.snapshot && number(1) > facts.lastIndex)
    Object.assign(facts, { lastIndex: number(1), lastTerm: number(2) });
};

const damaged = (file: string, why: string, cause?: unknown): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${file} is corrupt: ${why}`,
    ...(cause === undefined ? {} : { cause }),
    data: { file },
  });
