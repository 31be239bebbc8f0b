import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { decryptStream, encryptStream, getEncryptedSize, toAgeIdentity } from './age';

const identity = toAgeIdentity(randomBytes(32));
const encrypt = (plain: Buffer) => buffer(encryptStream(Readable.from([plain]), identity));
const decrypt = (stored: Buffer, key = identity) => buffer(decryptStream(Readable.from([stored]), key));

describe('an age stream', { timeout: 60_000 }, () => {
  it.each([0, 1, 65_536, 65_537, 600_000])('of %i bytes has the predicted size and decrypts', async (sizeBytes) => {
    const plain = randomBytes(sizeBytes);
    const stored = await encrypt(plain);
    expect(stored.length).toBe(getEncryptedSize(sizeBytes));
    expect((await decrypt(stored)).equals(plain)).toBe(true);
  });

  it('is correct if the source reuses its buffer', async () => {
    const plain = randomBytes(300_000);
    const source = async function* () {
      const reused = Buffer.alloc(10_000);
      for (let offset = 0; offset < plain.length; offset += reused.length) {
        plain.copy(reused, 0, offset);
        yield reused;
      }
    };
    expect((await decrypt(await buffer(encryptStream(source(), identity)))).equals(plain)).toBe(true);
  });

  it('is rejected with another identity, or if it ends at a chunk boundary', async () => {
    const stored = await encrypt(randomBytes(70_000));
    const corrupt = { code: 'SNAPSHOT_CORRUPT' };
    await expect(decrypt(stored, toAgeIdentity(randomBytes(32)))).rejects.toMatchObject(corrupt);
    await expect(decrypt(stored.subarray(0, getEncryptedSize(65_536)))).rejects.toMatchObject(corrupt);
  });

  it.each([10, 100_000])('does not report a read error after %i bytes as corruption', async (sizeBytes) => {
    const stored = await encrypt(randomBytes(200_000));
    const source = async function* () {
      yield stored.subarray(0, sizeBytes);
      throw new Error('the disk is gone');
    };
    await expect(buffer(decryptStream(source(), identity))).rejects.toThrow('the disk is gone');
  });

  it('closes its source if the header is invalid', async () => {
    const source = Readable.from([Buffer.from('not age\n'), randomBytes(10)]);
    await expect(buffer(decryptStream(source, identity))).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    await expect.poll(() => source.destroyed).toBe(true);
  });
});
