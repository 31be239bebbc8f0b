import { createDecipheriv, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES, decryptChunks, encryptChunks, TAG_BYTES } from './chunk-encryption';

const ENCRYPTED_CHUNK_BYTES = CHUNK_BYTES + TAG_BYTES;
const key = randomBytes(32);
async function* splitIntoChunks(content: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < content.length; offset += size) yield content.subarray(offset, offset + size);
}
const collect = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const parts: Uint8Array[] = [];
  for await (const part of stream) parts.push(part);
  return Buffer.concat(parts);
};
const encrypt = (content: Uint8Array, size = 10_000) => collect(encryptChunks(key, splitIntoChunks(content, size)));
const decrypt = (encrypted: Uint8Array, size = 10_000, decryptionKey: Uint8Array = key) =>
  collect(decryptChunks(decryptionKey, splitIntoChunks(encrypted, size)));
const threeChunks = randomBytes(2 * CHUNK_BYTES + 1_000);
const splitEncrypted = (encrypted: Buffer): Buffer[] => {
  const chunks: Buffer[] = [];
  for (let offset = 0; offset < encrypted.length; offset += ENCRYPTED_CHUNK_BYTES)
    chunks.push(encrypted.subarray(offset, offset + ENCRYPTED_CHUNK_BYTES));
  return chunks;
};

describe('chunked encryption', () => {
  it.each([0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES, 3 * CHUNK_BYTES + 77])(
    'round-trips %i bytes',
    async (length) => {
      const content = randomBytes(length);
      const encrypted = await encrypt(content);
      expect(encrypted).toHaveLength(length + Math.max(1, Math.ceil(length / CHUNK_BYTES)) * TAG_BYTES);
      expect((await decrypt(encrypted)).equals(content)).toBe(true);
    },
  );

  it('does not depend on how the input is split', async () => {
    const encrypted = await encrypt(threeChunks, 7);
    expect((await encrypt(threeChunks, 1_000_000)).equals(encrypted)).toBe(true);
    for (const size of [1_001, ENCRYPTED_CHUNK_BYTES, 1_000_000])
      expect((await decrypt(encrypted, size)).equals(threeChunks)).toBe(true);
    expect(encrypted.includes(threeChunks.subarray(0, 32))).toBe(false);
  });

  it('uses AES-256-GCM with the chunk index and last-chunk flag as the nonce', async () => {
    const [, second = Buffer.alloc(0)] = splitEncrypted(await encrypt(threeChunks));
    const decipher = createDecipheriv('aes-256-gcm', key, Buffer.from('000000000000000000000100', 'hex'));
    decipher.setAuthTag(second.subarray(-TAG_BYTES));
    const decrypted = Buffer.concat([decipher.update(second.subarray(0, -TAG_BYTES)), decipher.final()]);
    expect(decrypted.equals(threeChunks.subarray(CHUNK_BYTES, 2 * CHUNK_BYTES))).toBe(true);
  });

  it('rejects a flipped bit at any position', async () => {
    const encrypted = await encrypt(threeChunks);
    const offsets = [
      0,
      1_000,
      CHUNK_BYTES - 1,
      CHUNK_BYTES,
      ENCRYPTED_CHUNK_BYTES - 1,
      ENCRYPTED_CHUNK_BYTES,
      2 * ENCRYPTED_CHUNK_BYTES - 1,
      2 * ENCRYPTED_CHUNK_BYTES,
      encrypted.length - TAG_BYTES,
      encrypted.length - 1,
    ];
    for (const offset of offsets) {
      const changed = Buffer.from(encrypted);
      changed[offset] = (changed[offset] ?? 0) ^ 0x20;
      await expect(decrypt(changed), `byte ${offset}`).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
        data: { chunk: Math.floor(offset / ENCRYPTED_CHUNK_BYTES) },
      });
    }
  });

  it('rejects a truncated stream, and reports truncation at a chunk boundary', async () => {
    const encrypted = await encrypt(threeChunks);
    for (const length of [
      0,
      1,
      TAG_BYTES,
      100,
      ENCRYPTED_CHUNK_BYTES - 1,
      ENCRYPTED_CHUNK_BYTES + 1,
      encrypted.length - 1,
    ])
      await expect(decrypt(encrypted.subarray(0, length)), `${length} bytes`).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
      });
    for (const chunkCount of [1, 2])
      await expect(decrypt(encrypted.subarray(0, chunkCount * ENCRYPTED_CHUNK_BYTES))).rejects.toMatchObject({
        message: expect.stringContaining('is truncated'),
      });
  });

  it('rejects reordered, duplicated or missing chunks, and trailing data', async () => {
    const [first = Buffer.alloc(0), second = Buffer.alloc(0), third = Buffer.alloc(0)] = splitEncrypted(
      await encrypt(threeChunks),
    );
    const orders = [
      [second, first, third],
      [first, first, second, third],
      [first, third],
      [first, second, third, third],
      [first, second, third, Buffer.from('x')],
    ];
    for (const order of orders)
      await expect(decrypt(Buffer.concat(order))).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });

  it('rejects a different key', async () => {
    await expect(decrypt(await encrypt(threeChunks), 10_000, randomBytes(32))).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
      data: { chunk: 0 },
    });
  });

  it('propagates errors from the source stream', async () => {
    const failing = async function* () {
      yield randomBytes(100);
      throw new Error('the disk is gone');
    };
    await expect(collect(encryptChunks(key, failing()))).rejects.toThrow('the disk is gone');
    await expect(collect(decryptChunks(key, failing()))).rejects.toThrow('the disk is gone');
  });
});
