import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { gunzipSync, gzipSync } from 'node:zlib';
import { MIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { decodeSnapshot, type Encoding, encodeSnapshot, parseSnapshotFormat } from './snapshot-codec';
import {
  collect,
  createFakeSnapshot,
  ENCODINGS,
  encodeToBuffer,
  fileKey,
  keys,
  toChunks,
} from './testing/snapshot-fixtures';

const plain = createFakeSnapshot();
const decode = (stored: Buffer, size = 40_000) =>
  collect(decodeSnapshot(toChunks(stored, size), parseSnapshotFormat(stored.subarray(0, 1_024)), keys));

describe('encoding and decoding', () => {
  it.each(ENCODINGS)('round-trips a snapshot that is $name', async (encoding) => {
    const stored = await encodeToBuffer(plain, encoding);
    expect((await decode(stored)).equals(plain)).toBe(true);
    expect((await decode(stored, 777)).equals(plain)).toBe(true);
    if (encoding.compression === 'gzip') expect(stored.length).toBeLessThan(0.6 * plain.length);
    if (encoding.key !== null) expect(stored.includes(plain.subarray(-100))).toBe(false);
  });

  it.each(ENCODINGS)('decodes from a reused buffer for a slow consumer if a snapshot is $name', async (encoding) => {
    const stored = await encodeToBuffer(plain, encoding);
    const overwriteAfterUse = async function* () {
      const buffer = Buffer.alloc(40_000);
      for (let offset = 0; offset < stored.length; offset += buffer.length) {
        yield buffer.subarray(0, stored.copy(buffer, 0, offset));
        buffer.fill(0);
      }
    };
    const copies: Buffer[] = [];
    const format = parseSnapshotFormat(stored.subarray(0, 1_024));
    for await (const chunk of decodeSnapshot(overwriteAfterUse(), format, keys)) {
      await delay(2);
      copies.push(Buffer.from(chunk));
    }
    expect(Buffer.concat(copies).equals(plain)).toBe(true);
  });

  it('produces standard gzip when only compressed, and unchanged bytes when not encoded', async () => {
    expect(gunzipSync(await encodeToBuffer(plain, { compression: 'gzip', key: null })).equals(plain)).toBe(true);
    expect((await encodeToBuffer(plain, { compression: 'none', key: null })).equals(plain)).toBe(true);
  });

  it('writes a multi-member gzip file that records the database size', async () => {
    const large = createFakeSnapshot(3_000_000);
    const stored = await encodeToBuffer(large, { compression: 'gzip', key: null });
    expect(parseSnapshotFormat(stored.subarray(0, 1_024))).toEqual({ kind: 'gzip', databaseBytes: 3_000_000 });
    expect(gunzipSync(stored).equals(large)).toBe(true);
    expect((await decode(stored)).equals(large)).toBe(true);
    // Files from other tools do not record the size.
    expect(parseSnapshotFormat(gzipSync(large).subarray(0, 1_024))).toEqual({ kind: 'gzip', databaseBytes: null });
  });

  it('propagates an error from the source stream', async () => {
    for (const encoding of ENCODINGS) {
      const failing = async function* () {
        yield* toChunks(plain.subarray(0, 200_000));
        throw new Error('etcd is gone');
      };
      await expect(
        collect(encodeSnapshot(failing(), { ...encoding, databaseBytes: 1 })),
        encoding.name,
      ).rejects.toThrow('etcd is gone');
    }
  });

  it('closes the source stream when the consumer stops', async () => {
    for (const encoding of ENCODINGS) {
      let isClosed = false;
      const source = async function* () {
        try {
          for (;;) yield randomBytes(50_000);
        } finally {
          isClosed = true;
        }
      };
      for await (const chunk of encodeSnapshot(source(), { ...encoding, databaseBytes: 1 }))
        if (chunk.length > 1_000) break;
      await expect.poll(() => isClosed, { timeout: 20_000 }).toBe(true);
    }
  });
});

describe('decoding a corrupt file', () => {
  const encrypt = (compression: Encoding['compression']) => encodeToBuffer(plain, { compression, key: fileKey });

  it('detects a flipped bit in the header, in a chunk or at the end', async () => {
    for (const compression of ['none', 'gzip'] as const) {
      const stored = await encrypt(compression);
      for (const offset of [
        25,
        40,
        60,
        100,
        130,
        stored.indexOf('\n---') + 10,
        stored.indexOf('\n---') + 50,
        70_000,
        200_000,
        stored.length - 16,
        stored.length - 1,
      ]) {
        const changed = Buffer.from(stored);
        changed[offset] = (changed[offset] ?? 0) ^ 1;
        // A modified key ID results in SNAPSHOT_KEY_UNKNOWN.
        await expect((async () => decode(changed))(), `${compression}, byte ${offset}`).rejects.toMatchObject({
          code: expect.stringMatching(/SNAPSHOT_(CORRUPT|KEY_UNKNOWN)/),
        });
      }
    }
  });

  it('detects truncation', async () => {
    const gzip = await encodeToBuffer(plain, { compression: 'gzip', key: null });
    for (const length of [10, 1_000, gzip.length - 9, gzip.length - 1])
      await expect(decode(gzip.subarray(0, length)), `${length}`).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
        message: expect.stringContaining('truncated'),
      });
    const stored = await encrypt('gzip');
    for (const length of [30, 100, stored.indexOf('\n---') + 49, stored.length - 1])
      await expect((async () => decode(stored.subarray(0, length)))()).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
      });
  });

  it('detects a modified file that is only compressed', async () => {
    const changed = Buffer.from(await encodeToBuffer(plain, { compression: 'gzip', key: null }));
    changed[100_000] = (changed[100_000] ?? 0) ^ 1;
    await expect(decode(changed)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });

  it('rejects a modified database size', async () => {
    const stored = (await encrypt('none')).toString('latin1');
    const changed = Buffer.from(stored.replace(' none 500000\n', ' none 7\n'), 'latin1');
    expect(parseSnapshotFormat(changed.subarray(0, 1_024))).toMatchObject({ header: { databaseBytes: 7 } });
    await expect(decode(changed)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });
});

/** Returns the bytes of all buffers that are still referenced. vitest.config.ts exposes the garbage collector. */
const measureRetainedBuffers = (): number => {
  if (globalThis.gc === undefined) throw new Error('this test requires the Node.js option --expose-gc');
  // Buffers are freed in the background after a collection. The second collection waits for that.
  globalThis.gc();
  globalThis.gc();
  return process.memoryUsage().arrayBuffers;
};

describe('a 128 MiB snapshot', () => {
  const TOTAL = 128 * MIB;
  // Repeated pages, as in a real database, keep gzip fast.
  const page = randomBytes(16_384);
  const block = Buffer.concat(Array.from({ length: MIB / page.length }, () => page));

  it.each(ENCODINGS.slice(2))('is streamed with bounded memory when $name', { timeout: 120_000 }, async (encoding) => {
    let producedBytes = 0;
    let decodedBytes = 0;
    const source = async function* () {
      for (producedBytes = 0; producedBytes < TOTAL; producedBytes += MIB) yield block;
    };
    const stored = encodeSnapshot(source(), { ...encoding, databaseBytes: TOTAL });
    const baselineMemory = measureRetainedBuffers();
    let maxBufferedBytes = 0;
    let retainedBytes: number | null = null;
    // The first chunk contains only the header.
    const line = Buffer.from((await stored.next()).value ?? []);
    const withHeader = async function* () {
      yield line;
      yield* stored;
    };
    for await (const chunk of decodeSnapshot(withHeader(), parseSnapshotFormat(line), keys)) {
      decodedBytes += chunk.length;
      maxBufferedBytes = Math.max(maxBufferedBytes, producedBytes - decodedBytes);
      if (decodedBytes > TOTAL - 8 * MIB) retainedBytes ??= measureRetainedBuffers() - baselineMemory;
    }
    expect(decodedBytes).toBe(TOTAL);
    // These limits cover the entire pipeline, from the source to the consumer. The cipher's stages hold a few chunks
    // of 64 KiB, and each of them contains several MiB of this data if it is compressed.
    expect(maxBufferedBytes).toBeLessThan((encoding.compression === 'gzip' ? 32 : 16) * MIB);
    expect(retainedBytes).toBeLessThan(32 * MIB);
  });
});
