import { randomBytes } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { decodeSnapshot, type Encoding, encodeSnapshot, formOf, headerLine } from './snapshot-codec';
import { collect, encoded, fileKey, keys, pieces, WAYS, wholeSnapshot } from './testing/stored';

const MIB = 1024 * 1024;
const plain = wholeSnapshot();
const decode = (stored: Buffer, size = 40_000) =>
  collect(decodeSnapshot(pieces(stored, size), formOf(stored.subarray(0, 1_024)), keys));

describe('a snapshot on its way into a file', () => {
  it.each(WAYS)('comes back as it was when it is stored $name', async (way) => {
    const stored = await encoded(plain, way);
    expect((await decode(stored)).equals(plain)).toBe(true);
    expect((await decode(stored, 777)).equals(plain)).toBe(true);
    if (way.compression === 'gzip') expect(stored.length).toBeLessThan(0.6 * plain.length);
    if (way.key !== null) expect(stored.includes(plain.subarray(-100))).toBe(false);
  });

  it('is an ordinary gzip file when it is only compressed, and the very same when it is neither', async () => {
    expect(gunzipSync(await encoded(plain, { compression: 'gzip', key: null })).equals(plain)).toBe(true);
    expect((await encoded(plain, { compression: 'none', key: null })).equals(plain)).toBe(true);
  });

  it('is compressed in parts that are one file, which tells how much it holds', async () => {
    const large = wholeSnapshot(3_000_000);
    const stored = await encoded(large, { compression: 'gzip', key: null });
    expect(formOf(stored.subarray(0, 1_024))).toEqual({ kind: 'gzip', databaseBytes: 3_000_000 });
    expect(gunzipSync(stored).equals(large)).toBe(true);
    expect((await decode(stored)).equals(large)).toBe(true);
    // As earlier versions and everybody else write it.
    expect(formOf(gzipSync(large).subarray(0, 1_024))).toEqual({ kind: 'gzip', databaseBytes: null });
  });

  it('ends with what etcd throws in the middle', async () => {
    for (const way of WAYS) {
      const failing = async function* () {
        yield* pieces(plain.subarray(0, 200_000));
        throw new Error('etcd is gone');
      };
      await expect(collect(encodeSnapshot(failing(), { ...way, databaseBytes: 1 })), way.name).rejects.toThrow(
        'etcd is gone',
      );
    }
  });

  it('is not asked for when nobody takes it any more', async () => {
    for (const way of WAYS) {
      let isClosed = false;
      const source = async function* () {
        try {
          for (;;) yield randomBytes(50_000);
        } finally {
          isClosed = true;
        }
      };
      for await (const piece of encodeSnapshot(source(), { ...way, databaseBytes: 1 })) if (piece.length > 1_000) break;
      await expect.poll(() => isClosed, { timeout: 20_000 }).toBe(true);
    }
  });
});

describe('a file that is not as it was written', () => {
  const sealed = (compression: Encoding['compression']) => encoded(plain, { compression, key: fileKey });

  it('is told by the first bit that differs, in its line, in a chunk, at its end', async () => {
    for (const compression of ['none', 'gzip'] as const) {
      const stored = await sealed(compression);
      for (const at of [
        25,
        40,
        60,
        100,
        130,
        stored.indexOf('\n'),
        stored.indexOf('\n') + 1,
        70_000,
        200_000,
        stored.length - 16,
        stored.length - 1,
      ]) {
        const changed = Buffer.from(stored);
        changed[at] = (changed[at] ?? 0) ^ 1;
        // A changed id of the key is a key that nobody has.
        await expect((async () => decode(changed))(), `${compression}, byte ${at}`).rejects.toMatchObject({
          code: expect.stringMatching(/SNAPSHOT_(CORRUPT|KEY_UNKNOWN)/),
        });
      }
    }
  });

  it('is told when it was cut', async () => {
    const gzip = await encoded(plain, { compression: 'gzip', key: null });
    for (const length of [10, 1_000, gzip.length - 9, gzip.length - 1])
      await expect(decode(gzip.subarray(0, length)), `${length}`).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
        message: expect.stringContaining('truncated'),
      });
    const stored = await sealed('gzip');
    for (const length of [30, stored.indexOf('\n') + 1, stored.length - 1])
      await expect((async () => decode(stored.subarray(0, length)))()).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
      });
  });

  it('is told when it was changed and is only compressed', async () => {
    const changed = Buffer.from(await encoded(plain, { compression: 'gzip', key: null }));
    changed[100_000] = (changed[100_000] ?? 0) ^ 1;
    await expect(decode(changed)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });

  it('does not take the line of one file for another', async () => {
    const stored = await sealed('none');
    const other = headerLine({ compression: 'none', keyId: fileKey.keyId, wrapped: fileKey.wrapped, databaseBytes: 7 });
    const mixed = Buffer.concat([other, stored.subarray(stored.indexOf('\n') + 1)]);
    await expect(decode(mixed)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT', data: { chunk: 0 } });
  });
});

describe('128 MiB', () => {
  const TOTAL = 128 * MIB;
  // Pages that come again and again, as in a database; so gzip is quick with them.
  const page = randomBytes(16_384);
  const block = Buffer.concat(Array.from({ length: MIB / page.length }, () => page));

  it.each(WAYS.slice(2))('go through a few at a time: $name', { timeout: 120_000 }, async (way) => {
    let given = 0;
    let back = 0;
    const source = async function* () {
      for (given = 0; given < TOTAL; given += MIB) yield block;
    };
    const stored = encodeSnapshot(source(), { ...way, databaseBytes: TOTAL });
    const idle = process.memoryUsage().external;
    let mostAhead = 0;
    let mostMemory = 0;
    // The line comes first, alone.
    const line = Buffer.from((await stored.next()).value ?? []);
    const all = async function* () {
      yield line;
      yield* stored;
    };
    for await (const piece of decodeSnapshot(all(), formOf(line), keys)) {
      back += piece.length;
      mostAhead = Math.max(mostAhead, given - back);
      mostMemory = Math.max(mostMemory, process.memoryUsage().external - idle);
    }
    expect(back).toBe(TOTAL);
    // On the way through all of it, from the one that gives to the one that takes.
    expect(mostAhead).toBeLessThan(16 * MIB);
    expect(mostMemory).toBeLessThan(100 * MIB);
  });
});
