/**
 * Reads the last index, commit index and identity from a stopped member's write-ahead log (WAL). Only `commitWalTail`
 * modifies the log, and it is meant for a copy.
 */
import { open, readdir, readFile, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { ignoreMissing } from '@quorate/kit/atomic-file';
import { freeBuffer } from '@quorate/kit/blocks';
import { corruptFileError } from './database-file';
import {
  encodeWalRecord,
  readVarintFields,
  scanWalFile,
  skimRecords,
  varintField,
  WAL_RECORD,
  type WalEnd,
} from './wal-record';

export type WalSummary = {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The latest term that the member has seen. */
  readonly term: bigint;
  readonly vote: bigint;
  /** The last entry that the member knew to be committed. Later entries may still have been acknowledged to clients. */
  readonly commitIndex: bigint;
  /** The term and index of the last entry, which Raft uses to decide which log is the most up to date. */
  readonly lastTerm: bigint;
  readonly lastIndex: bigint;
  readonly lastWriteAtMs: number;
  /** The end of the valid records in the last segment. */
  readonly end: WalEnd & { readonly file: string };
};

type MutableSummary = { -readonly [Field in Exclude<keyof WalSummary, 'end' | 'lastWriteAtMs'>]: bigint };

export const walDirPath = (etcdDir: string): string => join(etcdDir, 'member', 'wal');

/**
 * Reads and verifies the entire WAL, which typically has about five segments of 64 MB.
 * @throws AppError `DATA_DIR_CORRUPT` if the WAL is missing or corrupt.
 */
export const readWal = async (etcdDir: string): Promise<WalSummary> => {
  const directory = walDirPath(etcdDir);
  const files = await listSegments(directory);
  const summary = emptySummary();
  let end: WalSummary['end'] = { file: '', offset: 0, crc: 0, isTorn: false };
  let lastWriteAtMs = 0;
  for (const name of files) {
    const file = join(directory, name);
    if (end.isTorn) throw corruptFileError(end.file, 'a segment other than the last one ends with a partial record');
    end = { file, ...scanSegment(await readFile(file), { file, crc: end.crc, summary }) };
    // Segments are preallocated, so only their modification times show when they were written.
    lastWriteAtMs = Math.max(lastWriteAtMs, (await stat(file)).mtimeMs);
  }
  if (files.length === 0) throw corruptFileError(directory, 'the write-ahead log is missing');
  if (summary.memberId === 0n) throw corruptFileError(directory, 'the write-ahead log does not contain a member ID');
  return { ...summary, lastWriteAtMs: Math.round(lastWriteAtMs), end };
};

const READ_CHUNK_BYTES = 1_048_576;

/** The result of `skimWal`. `endsCleanly` is true if the log ends cleanly, without a torn or corrupt record. */
export type SkimmedWal = Omit<WalSummary, 'end'> & { readonly endsCleanly: boolean };

/**
 * A fast version of `readWal` for startup and for requests. It usually reads only the newest segment and skips most
 * checksums. Returns null if there is no log or the log has no entries.
 */
export const skimWal = async (etcdDir: string): Promise<SkimmedWal | null> => {
  const directory = walDirPath(etcdDir);
  const skimmed: SkimmedFile[] = [];
  for (const name of (await listSegments(directory)).reverse()) {
    skimmed.unshift(await skimFile(join(directory, name)));
    if (skimmed[0]?.records.some(({ type }) => type === WAL_RECORD.entry)) break;
  }
  const summary = emptySummary();
  for (const { type, numbers } of skimmed.flatMap(({ records }) => records)) applyRecord(summary, type, numbers);
  const lastWriteAtMs = Math.round(Math.max(...skimmed.map(({ writtenAtMs }) => writtenAtMs)));
  return summary.lastIndex === 0n
    ? null
    : { ...summary, lastWriteAtMs, endsCleanly: skimmed.every(({ endsCleanly }) => endsCleanly) };
};

/** Skims the WAL, and falls back to `readWal` if the result is inconclusive. Throws the same errors as `readWal`. */
export const inspectWal = async (etcdDir: string): Promise<Omit<WalSummary, 'end'>> => {
  const skimmed = await skimWal(etcdDir);
  return skimmed?.endsCleanly && skimmed.memberId !== 0n ? skimmed : readWal(etcdDir);
};

type Numbers = ReturnType<typeof readVarintFields>;
type SkimmedFile = {
  readonly records: readonly { type: number; numbers: Numbers }[];
  readonly endsCleanly: boolean;
  readonly writtenAtMs: number;
};

const skimFile = async (file: string): Promise<SkimmedFile> => {
  const records: SkimmedFile['records'][number][] = [];
  const buffer = Buffer.allocUnsafe(READ_CHUNK_BYTES);
  const handle = await open(file);
  try {
    for (let rest: Buffer = Buffer.alloc(0); ;) {
      const { bytesRead } = await handle.read(buffer, 0, READ_CHUNK_BYTES);
      const bytes = Buffer.concat([rest, buffer.subarray(0, bytesRead)]);
      const { offset, end } = skimRecords(bytes, (type, data) =>
        records.push({ type, numbers: readVarintFields(data) }),
      );
      rest = Buffer.from(bytes.subarray(offset));
      freeBuffer(bytes);
      if (end !== 'more' || bytesRead === 0)
        return {
          records,
          endsCleanly: end === 'zeros' || rest.length === 0,
          writtenAtMs: (await handle.stat()).mtimeMs,
        };
    }
  } finally {
    await handle.close();
  }
};

const listSegments = async (directory: string): Promise<string[]> =>
  ((await readdir(directory).catch(ignoreMissing)) ?? [])
    .filter((name) => /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$/.test(name))
    .sort();

const emptySummary = (): MutableSummary => ({
  memberId: 0n,
  clusterId: 0n,
  term: 0n,
  vote: 0n,
  commitIndex: 0n,
  lastTerm: 0n,
  lastIndex: 0n,
});

/**
 * Marks all entries in the WAL as committed. Quorum recovery runs this on a copy of the surviving member. The lost
 * leader may have acknowledged entries that this member did not yet know to be committed, and `--force-new-cluster`
 * would drop them.
 */
export const commitWalTail = async (etcdDir: string): Promise<WalSummary> => {
  const summary = await readWal(etcdDir);
  const { file, offset, crc, isTorn } = summary.end;
  if (isTorn) await truncate(file, offset);
  if (summary.commitIndex >= summary.lastIndex) return summary;
  const state = Buffer.concat([
    varintField(1, summary.term),
    varintField(2, summary.vote),
    varintField(3, summary.lastIndex),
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

const scanSegment = (
  bytes: Uint8Array,
  { file, crc, summary }: { file: string; crc: number; summary: MutableSummary },
): WalEnd => {
  try {
    return scanWalFile(bytes, crc, (type, data) => applyRecord(summary, type, readVarintFields(data)));
  } catch (cause) {
    throw corruptFileError(file, 'a record does not match its checksum', cause);
  }
};

const applyRecord = (summary: MutableSummary, type: number, numbers: Numbers): void => {
  if (numbers === null)
    throw new AppError('DATA_DIR_CORRUPT', { message: `cannot parse a write-ahead log record of type ${type}` });
  const number = (field: number): bigint => numbers.get(field) ?? 0n;
  if (type === WAL_RECORD.metadata) Object.assign(summary, { memberId: number(1), clusterId: number(2) });
  if (type === WAL_RECORD.state) Object.assign(summary, { term: number(1), vote: number(2), commitIndex: number(3) });
  // A later entry with a lower index replaces all entries from that index on.
  if (type === WAL_RECORD.entry) Object.assign(summary, { lastTerm: number(2), lastIndex: number(3) });
  if (type === WAL_RECORD.snapshot && number(1) > summary.lastIndex)
    Object.assign(summary, { lastIndex: number(1), lastTerm: number(2) });
};
