/**
 * Parses and encodes the records in one file of etcd's write-ahead log (see server/storage/wal in etcd). Each record
 * has an 8-byte frame with its length and padding, a protobuf message `{ type, crc, data }`, and zero padding to a
 * multiple of eight bytes. The checksum is cumulative across records and files.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { crc32c } from './crc32c';
import { bytesTag, varintTag } from './wire';

export const WAL_RECORD = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const;

const FRAME_BYTES = 8;
/** The unit that a disk writes atomically. A sector of a record that is all zeros was never written. */
const SECTOR_BYTES = 512;
/** The tag of varint field 1. Every record starts with its type. */
const TYPE_TAG = 8;

/**
 * The end of the valid records in a file. `isTorn` means that a partially written record follows, which etcd also
 * drops.
 */
export type WalEnd = { readonly offset: number; readonly crc: number; readonly isTorn: boolean };

/**
 * Verifies each record of a file and passes it to `onRecord`, in order.
 * @param crc - The final checksum of the previous file, or 0.
 * @throws AppError `DATA_DIR_CORRUPT` if a completely written record is invalid.
 */
export const scanWalFile = (
  file: Uint8Array,
  crc: number,
  onRecord: (type: number, data: Uint8Array) => void,
): WalEnd => {
  const bytes = Buffer.from(file.buffer, file.byteOffset, file.byteLength);
  let offset = 0;
  let runningCrc = crc;
  while (offset + FRAME_BYTES <= bytes.length) {
    const frame = readFrame(bytes, offset);
    if (frame.length === 0) return { offset, crc: runningCrc, isTorn: false };
    const start = offset + FRAME_BYTES;
    const end = start + frame.length + frame.padding;
    if (end > bytes.length) return { offset, crc: runningCrc, isTorn: true };
    const record = readRecord(bytes.subarray(start, start + frame.length));
    if (record === null || expectedCrc(record, runningCrc) !== record.crc) {
      if (isTornAt(bytes.subarray(offset, end), offset)) return { offset, crc: runningCrc, isTorn: true };
      throw new AppError('DATA_DIR_CORRUPT', { message: `the write-ahead log is corrupt at offset ${offset}` });
    }
    runningCrc = record.crc;
    if (record.type !== WAL_RECORD.crc) onRecord(record.type, record.data);
    offset = end;
  }
  return { offset, crc: runningCrc, isTorn: offset < bytes.length };
};

/**
 * Where and why skimming stopped: `more` data may follow, unwritten `zeros` start, or `nonsense` (a torn or corrupt
 * record) was found.
 */
export type SkimResult = { readonly offset: number; readonly end: 'more' | 'zeros' | 'nonsense' };

/**
 * Passes to `onRecord` only the records that identify the log and its end: the last two entries, the last state and all
 * records of other types. Only the final record, which may be torn, is checked against its checksum. The returned
 * `offset` is the start of the next record.
 */
export const skimRecords = (bytes: Buffer, onRecord: (type: number, data: Uint8Array) => void): SkimResult => {
  const { offset, end, relevantOffsets, last, beforeLast } = walkFrames(bytes);
  const recordAt = (recordOffset: number) =>
    readRecord(
      bytes.subarray(recordOffset + FRAME_BYTES, recordOffset + FRAME_BYTES + readFrame(bytes, recordOffset).length),
    );
  for (const recordOffset of relevantOffsets) {
    const record = recordAt(recordOffset);
    const before = end !== 'more' && recordOffset === last && beforeLast >= 0 ? recordAt(beforeLast) : null;
    if (record === null || (before !== null && expectedCrc(record, before.crc) !== record.crc))
      return { offset: recordOffset, end: 'nonsense' };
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
  let previousEntry = -1;
  let state = -1;
  let end: SkimResult['end'] = 'more';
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
      previousEntry = entry;
      entry = offset;
    } else if (type === WAL_RECORD.state) state = offset;
    else others.push(offset);
    beforeLast = last;
    last = offset;
    offset = start + length + padding;
  }
  const relevantOffsets = [...others, previousEntry, entry, state]
    .filter((offset) => offset >= 0)
    .sort((a, b) => a - b);
  return { offset, end, last, beforeLast, relevantOffsets };
};

/** Encodes a framed record to append to a log whose current checksum is `crc`. */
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
 * Encodes the 64-bit frame that precedes a record. The low 56 bits hold the record's length in bytes. If the record is
 * padded, the top byte has its highest bit set and holds the number of padding bytes.
 */
const encodeFrameSize = (length: number, padding: number): bigint => {
  const topByte = padding === 0 ? 0 : 0x80 | padding;
  return (BigInt(topByte) << 56n) | BigInt(length);
};

/** Encodes a protobuf varint field. */
export const varintField = (field: number, value: bigint): Buffer => Buffer.from([varintTag(field), ...varint(value)]);

/** Returns the varint fields of a protobuf message by field number, or null if the message is invalid. */
export const readVarintFields = (bytes: Uint8Array): ReadonlyMap<number, bigint> | null =>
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

/**
 * Returns the record's expected checksum. A file starts with a CRC record that repeats the previous file's checksum,
 * which is accepted as is for the oldest remaining file.
 */
const expectedCrc = (record: { type: number; crc: number; data: Uint8Array }, runningCrc: number): number => {
  if (record.type !== WAL_RECORD.crc) return crc32c(runningCrc, record.data);
  return runningCrc === 0 ? record.crc : runningCrc;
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
    data: fields.byteFields.get(3) ?? new Uint8Array(),
  };
};

type Fields = { readonly numbers: Map<number, bigint>; readonly byteFields: Map<number, Uint8Array> };

const readFields = (bytes: Uint8Array): Fields | null => {
  const fields: Fields = { numbers: new Map(), byteFields: new Map() };
  const cursor = { offset: 0 };
  while (cursor.offset < bytes.length) {
    const tag = readVarint(bytes, cursor);
    const value = tag === null ? null : readVarint(bytes, cursor);
    if (tag === null || value === null) return null;
    if ((tag & 7n) === 0n) fields.numbers.set(Number(tag >> 3n), value);
    else if ((tag & 7n) === 2n && cursor.offset + Number(value) <= bytes.length) {
      fields.byteFields.set(Number(tag >> 3n), bytes.subarray(cursor.offset, cursor.offset + Number(value)));
      cursor.offset += Number(value);
    } else return null;
  }
  return fields;
};

const readVarint = (bytes: Uint8Array, cursor: { offset: number }): bigint | null => {
  let value = 0n;
  for (let shift = 0n; shift < 64n; shift += 7n) {
    const byte = bytes[cursor.offset];
    if (byte === undefined) return null;
    cursor.offset += 1;
    value |= BigInt(byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  return null;
};

/** Applies etcd's rule that a record is torn if one of its sectors is all zeros. */
const isTornAt = (record: Uint8Array, offset: number): boolean => {
  for (let start = 0; start < record.length;) {
    const end = Math.min(record.length, start + SECTOR_BYTES - ((offset + start) % SECTOR_BYTES));
    if (record.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
};
