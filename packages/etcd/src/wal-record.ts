/**
 * Records of etcd's write-ahead log, one file at a time. The format is etcd's own (server/storage/wal): a frame of eight bytes with length and
 * padding, a protobuf record {type, crc, data}, zeros up to the next multiple of eight. The checksum runs on from record to record and from file to file.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { crc32c } from './crc32c';
import { bytesTag, varintTag } from './wire';

export const WAL_RECORD = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const;

const FRAME_BYTES = 8;
/** What a disk writes as a whole: a part of a record that is all zeros was never written. */
const SECTOR_BYTES = 512;
/** Field 1 as a number: a record begins with its type. */
const TYPE_TAG = 8;

/** Where a file of the log ends. `isTorn`: the last record was being written when the host died; etcd drops it as well. */
export type WalEnd = { readonly offset: number; readonly crc: number; readonly isTorn: boolean };

/** Hands over each record of a file, in order. `crc` is that of the file before. Throws DATA_DIR_CORRUPT for a record that was whole once and is not now. */
export const scanWalFile = (
  file: Uint8Array,
  crc: number,
  onRecord: (type: number, data: Uint8Array) => void,
): WalEnd => {
  const bytes = Buffer.from(file.buffer, file.byteOffset, file.byteLength);
  let offset = 0;
  let sum = crc;
  while (offset + FRAME_BYTES <= bytes.length) {
    const frame = readFrame(bytes, offset);
    if (frame.length === 0) return { offset, crc: sum, isTorn: false };
    const start = offset + FRAME_BYTES;
    const end = start + frame.length + frame.padding;
    if (end > bytes.length) return { offset, crc: sum, isTorn: true };
    const record = readRecord(bytes.subarray(start, start + frame.length));
    if (record === null || sumWith(record, sum) !== record.crc) {
      if (isTornAt(bytes.subarray(offset, end), offset)) return { offset, crc: sum, isTorn: true };
      throw new AppError('DATA_DIR_CORRUPT', { message: `the write-ahead log is corrupt at offset ${offset}` });
    }
    sum = record.crc;
    if (record.type !== WAL_RECORD.crc) onRecord(record.type, record.data);
    offset = end;
  }
  return { offset, crc: sum, isTorn: offset < bytes.length };
};

/** How skimmed bytes end: `more` may follow, `zeros` where nothing was written, `nonsense` in a record that is torn or damaged. */
export type Skimmed = { readonly offset: number; readonly end: 'more' | 'zeros' | 'nonsense' };

/**
 * Of the whole records at the beginning of `bytes`, hands over those that can tell whose log it is and where it ends: of entries the last two, of states the last.
 * Only the very last record, which may be torn, is compared with its checksum. `offset`: where the next one begins.
 */
export const skimRecords = (bytes: Buffer, onRecord: (type: number, data: Uint8Array) => void): Skimmed => {
  const { offset, end, telling, last, beforeLast } = walkFrames(bytes);
  const recordAt = (at: number) =>
    readRecord(bytes.subarray(at + FRAME_BYTES, at + FRAME_BYTES + readFrame(bytes, at).length));
  for (const at of telling) {
    const record = recordAt(at);
    const before = end !== 'more' && at === last && beforeLast >= 0 ? recordAt(beforeLast) : null;
    if (record === null || (before !== null && sumWith(record, before.crc) !== record.crc))
      return { offset: at, end: 'nonsense' };
    onRecord(record.type, record.data);
  }
  return { offset, end };
};

/**
 * Reads only the length and type of each record, because a full file has about 400,000 records. The results are byte
 * offsets, or -1 if there is no such record.
 */
const walkFrames = (bytes: Buffer) => {
  const others: number[] = [];
  let offset = 0;
  let last = -1;
  let beforeLast = -1;
  let entry = -1;
  let entryBefore = -1;
  let state = -1;
  let end: Skimmed['end'] = 'more';
  while (offset + FRAME_BYTES <= bytes.length) {
    const { length, padding } = readFrame(bytes, offset);
    const start = offset + FRAME_BYTES;
    if (start + length + padding > bytes.length) break;
    if (length === 0 || bytes[start] !== TYPE_TAG) {
      end = length === 0 ? 'zeros' : 'nonsense';
      break;
    }
    const type = bytes[start + 1];
    if (type === WAL_RECORD.entry) {
      entryBefore = entry;
      entry = offset;
    } else if (type === WAL_RECORD.state) state = offset;
    else others.push(offset);
    beforeLast = last;
    last = offset;
    offset = start + length + padding;
  }
  const telling = [...others, entryBefore, entry, state].filter((at) => at >= 0).sort((one, other) => one - other);
  return { offset, end, last, beforeLast, telling };
};

/** One record, framed, as it follows a log whose checksum is `crc`. */
export const encodeWalRecord = (type: number, data: Uint8Array, crc: number): Buffer => {
  const record = Buffer.concat([
    varintField(1, BigInt(type)),
    varintField(2, BigInt(crc32c(crc, data))),
    bytesField(3, data),
  ]);
  const padding = (FRAME_BYTES - (record.length % FRAME_BYTES)) % FRAME_BYTES;
  const frame = Buffer.alloc(FRAME_BYTES);
  frame.writeBigUInt64LE(encodeFrameSize(record.length, padding));
  return Buffer.concat([frame, record, Buffer.alloc(padding)]);
};

/**
 * Encodes the 64-bit frame that precedes a record in etcd's write-ahead log. The low 56 bits hold the record's length in
 * bytes. If the record is padded, the top byte has its highest bit set and holds the number of padding bytes.
 */
const encodeFrameSize = (length: number, padding: number): bigint => {
  const topByte = padding === 0 ? 0 : 0x80 | padding;
  return (BigInt(topByte) << 56n) | BigInt(length);
};

export const varintField = (field: number, value: bigint): Buffer => Buffer.from([varintTag(field), ...varint(value)]);

/** The numbers of a protobuf message, by field; what is no number is left out. Null: this is no message. */
export const readNumbers = (bytes: Uint8Array): ReadonlyMap<number, bigint> | null =>
  readFields(bytes)?.numbers ?? null;

const bytesField = (field: number, data: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from([bytesTag(field), ...varint(BigInt(data.length))]), data]);

const varint = (value: bigint): number[] => {
  const out: number[] = [];
  for (let rest = value; ; rest >>= 7n) {
    if (rest < 0x80n) return [...out, Number(rest)];
    out.push(Number(rest & 0x7fn) | 0x80);
  }
};

/** A file begins with the checksum of the one before; the first that is left has none to compare with. */
const sumWith = (record: { type: number; crc: number; data: Uint8Array }, sum: number): number => {
  if (record.type !== WAL_RECORD.crc) return crc32c(sum, record.data);
  return sum === 0 ? record.crc : sum;
};

const readFrame = (bytes: Buffer, offset: number): { length: number; padding: number } => {
  const high = bytes.readUInt32LE(offset + 4);
  const top = high >>> 24;
  return { length: (high & 0xff_ff_ff) * 2 ** 32 + bytes.readUInt32LE(offset), padding: top & 0x80 ? top & 7 : 0 };
};

const readRecord = (bytes: Uint8Array): { type: number; crc: number; data: Uint8Array } | null => {
  const fields = readFields(bytes);
  const type = fields?.numbers.get(1);
  if (!fields || type === undefined) return null;
  return {
    type: Number(type),
    crc: Number(fields.numbers.get(2) ?? 0n),
    data: fields.texts.get(3) ?? new Uint8Array(),
  };
};

type Fields = { readonly numbers: Map<number, bigint>; readonly texts: Map<number, Uint8Array> };

const readFields = (bytes: Uint8Array): Fields | null => {
  const fields: Fields = { numbers: new Map(), texts: new Map() };
  const at = { offset: 0 };
  while (at.offset < bytes.length) {
    const tag = readVarint(bytes, at);
    const value = tag === null ? null : readVarint(bytes, at);
    if (tag === null || value === null) return null;
    if ((tag & 7n) === 0n) fields.numbers.set(Number(tag >> 3n), value);
    else if ((tag & 7n) === 2n && at.offset + Number(value) <= bytes.length) {
      fields.texts.set(Number(tag >> 3n), bytes.subarray(at.offset, at.offset + Number(value)));
      at.offset += Number(value);
    } else return null;
  }
  return fields;
};

const readVarint = (bytes: Uint8Array, at: { offset: number }): bigint | null => {
  let value = 0n;
  for (let shift = 0n; shift < 64n; shift += 7n) {
    const byte = bytes[at.offset];
    if (byte === undefined) return null;
    at.offset += 1;
    value |= BigInt(byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  return null;
};

/** As etcd decides it: a sector of the record that is all zeros. */
const isTornAt = (record: Uint8Array, offset: number): boolean => {
  for (let start = 0; start < record.length; ) {
    const end = Math.min(record.length, start + SECTOR_BYTES - ((offset + start) % SECTOR_BYTES));
    if (record.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
};
