import { describe, expect, it } from 'vitest';
import { crc32c } from './crc32c';
import {
  encodeWalRecord,
  readNumbers,
  scanWalFile,
  skimRecords,
  varintField,
  WAL_RECORD,
  type WalEnd,
} from './wal-record';

const entry = (index: bigint, size = 20): Buffer =>
  Buffer.concat([varintField(2, 7n), varintField(3, index), Buffer.from([0x22, size]), Buffer.alloc(size, 0x41)]);
/** A log of these entries, and some of the zeros that etcd preallocates behind it. */
const logOf = (entries: readonly Buffer[], zeros = 4096): { bytes: Buffer; crc: number } => {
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
  const end = scanWalFile(bytes, crc, (_type, data) => indexes.push(readNumbers(data)?.get(3) ?? 0n));
  return { indexes, end };
};

describe('records of the log', () => {
  it.each([1, 7, 8, 9, 15, 100])('of %d bytes come back as they were written, each on a multiple of eight', (size) => {
    const { bytes, crc } = logOf([entry(1n, size), entry(2n, size), entry(2n ** 60n, size)]);
    const { indexes, end } = read(bytes);
    expect(indexes).toEqual([1n, 2n, 2n ** 60n]);
    expect(end).toEqual({ offset: bytes.length - 4096, crc, isTorn: false });
    expect(end.offset % 8).toBe(0);
  });

  it('end where the zeros begin, or with the file', () => {
    expect(read(Buffer.alloc(64)).end).toEqual({ offset: 0, crc: 0, isTorn: false });
    expect(read(logOf([entry(1n)], 0).bytes)).toMatchObject({ indexes: [1n], end: { isTorn: false } });
  });

  it('go on from the checksum of the file before, and only from that one', () => {
    const first = logOf([entry(1n)]);
    const second = Buffer.concat([encodeCrc(first.crc), encodeWalRecord(WAL_RECORD.entry, entry(2n), first.crc)]);
    expect(read(second, first.crc).indexes).toEqual([2n]);
    // The first file that is left has none before it.
    expect(read(second).indexes).toEqual([2n]);
    expect(() => read(second, first.crc + 1)).toThrow(expect.objectContaining({ code: 'DATA_DIR_CORRUPT' }));
  });

  it.each([
    ['only its frame', 8],
    ['a part of it', 30],
  ])('of which %s was written when the host died are dropped', (_title, kept) => {
    const whole = logOf([entry(1n), entry(2n, 120)], 0).bytes;
    const first = logOf([entry(1n)], 0).bytes.length;
    expect(read(whole.subarray(0, first + kept))).toMatchObject({
      indexes: [1n],
      end: { offset: first, isTorn: true },
    });
  });

  it('of which a whole sector was never written are dropped', () => {
    const big = Buffer.concat([varintField(3, 2n), Buffer.from([0x22, 0x80, 0x20]), Buffer.alloc(4096, 0x41)]);
    const whole = logOf([entry(1n), big]).bytes;
    whole.fill(0, 1024, 1536);
    expect(read(whole)).toMatchObject({ indexes: [1n], end: { isTorn: true } });
  });

  it('that were changed later are damage, never a shorter log', () => {
    const { bytes } = logOf([entry(1n), entry(2n), entry(3n)]);
    bytes[70] = (bytes[70] ?? 0) ^ 1;
    expect(() => read(bytes)).toThrow(expect.objectContaining({ code: 'DATA_DIR_CORRUPT' }));
  });
});

describe('a log that is skimmed', () => {
  const skim = (bytes: Buffer) => {
    const indexes: bigint[] = [];
    return { indexes, ...skimRecords(bytes, (_type, data) => indexes.push(readNumbers(data)?.get(3) ?? 0n)) };
  };

  it('gives its last two entries, however many states follow, the last of these, and all that is neither', () => {
    const of = (type: number, index: bigint) => encodeWalRecord(type, entry(index), 0);
    const states = Array.from({ length: 100 }, () => of(WAL_RECORD.state, 99n));
    const log = Buffer.concat([
      of(WAL_RECORD.metadata, 50n),
      logOf(
        [1n, 2n, 3n, 4n].map((index) => entry(index)),
        0,
      ).bytes,
      ...states,
      of(WAL_RECORD.snapshot, 2n),
    ]);
    expect(skim(log)).toEqual({ indexes: [50n, 3n, 4n, 99n, 2n], offset: log.length, end: 'more' });
  });

  it('ends where a reading of all does, wherever the zeros begin', () => {
    const whole = logOf([entry(1n), entry(2n), entry(3n, 120), entry(4n, 120)]).bytes;
    const first = logOf([entry(1n)], 0).bytes.length;
    for (let from = first; from < whole.length - 4096; from += 1) {
      const ends = [1, 2, 3, 4].map(
        (count) => logOf([entry(1n), entry(2n), entry(3n, 120), entry(4n, 120)].slice(0, count), 0).bytes,
      );
      const torn = Buffer.from(whole).fill(0, from);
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

describe('numbers of a message', () => {
  it.each([
    ['nothing', [], new Map()],
    ['a number of 64 bits', [...varintField(3, 2n ** 63n)], new Map([[3, 2n ** 63n]])],
    ['texts left out', [0x22, 2, 1, 2, 0x08, 5], new Map([[1, 5n]])],
  ] as const)('%s', (_title, bytes, numbers) => {
    expect(readNumbers(Uint8Array.from(bytes))).toEqual(numbers);
  });

  it.each([
    ['a text that is cut off', [0x22, 9, 1]],
    ['a number without end', [0x08, 0xff, 0xff]],
    ['a field of another kind', [0x0d, 0, 0, 0, 0]],
  ])('not of %s', (_title, bytes) => {
    expect(readNumbers(Uint8Array.from(bytes))).toBeNull();
  });
});
