import { describe, expect, it } from 'vitest';
import { crc32c } from './crc32c';
import {
  encodeWalRecord,
  readVarintFields,
  scanWalFile,
  skimRecords,
  varintField,
  WAL_RECORD,
  type WalEnd,
} from './wal-record';

const entry = (index: bigint, size = 20): Buffer =>
  Buffer.concat([varintField(2, 7n), varintField(3, index), Buffer.from([0x22, size]), Buffer.alloc(size, 0x41)]);
/** Encodes the entries as a log, followed by some of the zeros that etcd preallocates. */
const buildLog = (entries: readonly Buffer[], zeros = 4096): { bytes: Buffer; crc: number } => {
  let crc = 0;
  const records = entries.map((data) => {
    const record = encodeWalRecord(WAL_RECORD.entry, data, crc);
    crc = crc32c(crc, data);
    return record;
  });
  return { bytes: Buffer.concat([...records, Buffer.alloc(zeros)]), crc };
};
const read = (bytes: Uint8Array, crc = 0): { indexes: bigint[]; end: WalEnd } => {
  const indexes: bigint[] = [];
  const end = scanWalFile(bytes, crc, (_type, data) => indexes.push(readVarintFields(data)?.get(3) ?? 0n));
  return { indexes, end };
};

describe('scanWalFile', () => {
  it.each([1, 7, 8, 9, 15, 100])('round-trips records of %d bytes, aligned to eight bytes', (size) => {
    const { bytes, crc } = buildLog([entry(1n, size), entry(2n, size), entry(2n ** 60n, size)]);
    const { indexes, end } = read(bytes);
    expect(indexes).toEqual([1n, 2n, 2n ** 60n]);
    expect(end).toEqual({ offset: bytes.length - 4096, crc, isTorn: false });
    expect(end.offset % 8).toBe(0);
  });

  it('stops at the preallocated zeros or at the end of the file', () => {
    expect(read(Buffer.alloc(64)).end).toEqual({ offset: 0, crc: 0, isTorn: false });
    expect(read(buildLog([entry(1n)], 0).bytes)).toMatchObject({ indexes: [1n], end: { isTorn: false } });
  });

  it('continues from the checksum of the previous file, and rejects any other', () => {
    const first = buildLog([entry(1n)]);
    const second = Buffer.concat([encodeCrc(first.crc), encodeWalRecord(WAL_RECORD.entry, entry(2n), first.crc)]);
    expect(read(second, first.crc).indexes).toEqual([2n]);
    // The oldest remaining file has no predecessor to compare with.
    expect(read(second).indexes).toEqual([2n]);
    expect(() => read(second, first.crc + 1)).toThrow(expect.objectContaining({ code: 'DATA_DIR_CORRUPT' }));
  });

  it.each([
    ['only its frame', 8],
    ['a part of it', 30],
  ])('drops a torn record of which %s was written', (_title, writtenBytes) => {
    const complete = buildLog([entry(1n), entry(2n, 120)], 0).bytes;
    const first = buildLog([entry(1n)], 0).bytes.length;
    expect(read(complete.subarray(0, first + writtenBytes))).toMatchObject({
      indexes: [1n],
      end: { offset: first, isTorn: true },
    });
  });

  it('drops a record with an unwritten sector', () => {
    const big = Buffer.concat([varintField(3, 2n), Buffer.from([0x22, 0x80, 0x20]), Buffer.alloc(4096, 0x41)]);
    const complete = buildLog([entry(1n), big]).bytes;
    complete.fill(0, 1024, 1536);
    expect(read(complete)).toMatchObject({ indexes: [1n], end: { isTorn: true } });
  });

  it('reports a modified record as corruption instead of the end of the log', () => {
    const { bytes } = buildLog([entry(1n), entry(2n), entry(3n)]);
    bytes[70] = (bytes[70] ?? 0) ^ 1;
    expect(() => read(bytes)).toThrow(expect.objectContaining({ code: 'DATA_DIR_CORRUPT' }));
  });
});

describe('skimRecords', () => {
  const skim = (bytes: Buffer) => {
    const indexes: bigint[] = [];
    return { indexes, ...skimRecords(bytes, (_type, data) => indexes.push(readVarintFields(data)?.get(3) ?? 0n)) };
  };

  it('returns the last two entries, the last state and all other records', () => {
    const encodeRecord = (type: number, index: bigint) => encodeWalRecord(type, entry(index), 0);
    const states = Array.from({ length: 100 }, () => encodeRecord(WAL_RECORD.state, 99n));
    const log = Buffer.concat([
      encodeRecord(WAL_RECORD.metadata, 50n),
      buildLog(
        [1n, 2n, 3n, 4n].map((index) => entry(index)),
        0,
      ).bytes,
      ...states,
      encodeRecord(WAL_RECORD.snapshot, 2n),
    ]);
    expect(skim(log)).toEqual({ indexes: [50n, 3n, 4n, 99n, 2n], offset: log.length, end: 'more' });
  });

  it('finds the last intact entry wherever the zeros start', () => {
    const complete = buildLog([entry(1n), entry(2n), entry(3n, 120), entry(4n, 120)]).bytes;
    const first = buildLog([entry(1n)], 0).bytes.length;
    for (let from = first; from < complete.length - 4096; from += 1) {
      const ends = [1, 2, 3, 4].map(
        (count) => buildLog([entry(1n), entry(2n), entry(3n, 120), entry(4n, 120)].slice(0, count), 0).bytes,
      );
      const torn = Buffer.from(complete).fill(0, from);
      const intact = ends.filter((bytes) => torn.subarray(0, bytes.length).equals(bytes)).length;
      expect([from, skim(torn).indexes.at(-1)]).toEqual([from, BigInt(intact)]);
    }
  });
});

const encodeCrc = (crc: number): Buffer => {
  const record = Buffer.concat([varintField(1, BigInt(WAL_RECORD.crc)), varintField(2, BigInt(crc))]);
  const padding = (8 - (record.length % 8)) % 8;
  const frame = Buffer.alloc(8);
  frame.writeBigUInt64LE(BigInt(record.length) | (BigInt(0x80 | padding) << 56n));
  return Buffer.concat([frame, record, Buffer.alloc(padding)]);
};

describe('readVarintFields', () => {
  it.each([
    ['an empty message', [], new Map()],
    ['a number of 64 bits', [...varintField(3, 2n ** 63n)], new Map([[3, 2n ** 63n]])],
    ['a message whose bytes field is skipped', [0x22, 2, 1, 2, 0x08, 5], new Map([[1, 5n]])],
  ] as const)('reads %s', (_title, bytes, numbers) => {
    expect(readVarintFields(Uint8Array.from(bytes))).toEqual(numbers);
  });

  it.each([
    ['a truncated bytes field', [0x22, 9, 1]],
    ['an unterminated varint', [0x08, 0xff, 0xff]],
    ['an unsupported wire type', [0x0d, 0, 0, 0, 0]],
  ])('returns null for %s', (_title, bytes) => {
    expect(readVarintFields(Uint8Array.from(bytes))).toBeNull();
  });
});
