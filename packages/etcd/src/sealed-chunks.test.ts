import { createDecipheriv, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES, openChunks, sealChunks, TAG_BYTES } from './sealed-chunks';

const SEALED_BYTES = CHUNK_BYTES + TAG_BYTES;
const key = randomBytes(32);
async function* pieces(content: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < content.length; at += size) yield content.subarray(at, at + size);
}
const all = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const parts: Uint8Array[] = [];
  for await (const part of stream) parts.push(part);
  return Buffer.concat(parts);
};
const seal = (content: Uint8Array, size = 10_000) => all(sealChunks(key, pieces(content, size)));
const open = (sealed: Uint8Array, size = 10_000, by: Uint8Array = key) => all(openChunks(by, pieces(sealed, size)));
const three = randomBytes(2 * CHUNK_BYTES + 1_000);
const chunksOf = (sealed: Buffer): Buffer[] => {
  const found: Buffer[] = [];
  for (let at = 0; at < sealed.length; at += SEALED_BYTES) found.push(sealed.subarray(at, at + SEALED_BYTES));
  return found;
};

describe('sealed chunks', () => {
  it.each([0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES, 3 * CHUNK_BYTES + 77])(
    'give back %i bytes as they were',
    async (length) => {
      const content = randomBytes(length);
      const sealed = await seal(content);
      expect(sealed).toHaveLength(length + Math.max(1, Math.ceil(length / CHUNK_BYTES)) * TAG_BYTES);
      expect((await open(sealed)).equals(content)).toBe(true);
    },
  );

  it('are the same in whatever pieces the content came, and open in whatever pieces they come', async () => {
    const sealed = await seal(three, 7);
    expect((await seal(three, 1_000_000)).equals(sealed)).toBe(true);
    for (const size of [1_001, SEALED_BYTES, 1_000_000]) expect((await open(sealed, size)).equals(three)).toBe(true);
    expect(sealed.includes(three.subarray(0, 32))).toBe(false);
  });

  it('are AES-256-GCM with the number and the end as nonce, as anybody can read them', async () => {
    const [, second = Buffer.alloc(0)] = chunksOf(await seal(three));
    const decipher = createDecipheriv('aes-256-gcm', key, Buffer.from('000000000000000000000100', 'hex'));
    decipher.setAuthTag(second.subarray(-TAG_BYTES));
    const opened = Buffer.concat([decipher.update(second.subarray(0, -TAG_BYTES)), decipher.final()]);
    expect(opened.equals(three.subarray(CHUNK_BYTES, 2 * CHUNK_BYTES))).toBe(true);
  });

  it('do not open with one bit changed, wherever that is', async () => {
    const sealed = await seal(three);
    const places = [
      0,
      1_000,
      CHUNK_BYTES - 1,
      CHUNK_BYTES,
      SEALED_BYTES - 1,
      SEALED_BYTES,
      2 * SEALED_BYTES - 1,
      2 * SEALED_BYTES,
      sealed.length - TAG_BYTES,
      sealed.length - 1,
    ];
    for (const at of places) {
      const changed = Buffer.from(sealed);
      changed[at] = (changed[at] ?? 0) ^ 0x20;
      await expect(open(changed), `byte ${at}`).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
        data: { chunk: Math.floor(at / SEALED_BYTES) },
      });
    }
  });

  it('do not open when they were cut, and say so where a whole chunk is gone', async () => {
    const sealed = await seal(three);
    for (const length of [0, 1, TAG_BYTES, 100, SEALED_BYTES - 1, SEALED_BYTES + 1, sealed.length - 1])
      await expect(open(sealed.subarray(0, length)), `${length} bytes`).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
      });
    for (const whole of [1, 2])
      await expect(open(sealed.subarray(0, whole * SEALED_BYTES))).rejects.toMatchObject({
        message: expect.stringContaining('is truncated'),
      });
  });

  it('do not open in another order, doubled, with one left out, or with something behind the last', async () => {
    const [first = Buffer.alloc(0), second = Buffer.alloc(0), third = Buffer.alloc(0)] = chunksOf(await seal(three));
    const orders = [
      [second, first, third],
      [first, first, second, third],
      [first, third],
      [first, second, third, third],
      [first, second, third, Buffer.from('x')],
    ];
    for (const order of orders)
      await expect(open(Buffer.concat(order))).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });

  it('do not open with another key', async () => {
    await expect(open(await seal(three), 10_000, randomBytes(32))).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
      data: { chunk: 0 },
    });
  });

  it('end with what the stream below throws', async () => {
    const failing = async function* () {
      yield randomBytes(100);
      throw new Error('the disk is gone');
    };
    await expect(all(sealChunks(key, failing()))).rejects.toThrow('the disk is gone');
    await expect(all(openChunks(key, failing()))).rejects.toThrow('the disk is gone');
  });
});
