import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { describe, expect, it } from 'vitest';
import { getEncrypted, putEncrypted } from './encrypted-object';
import type { UploadStream } from './object-upload';

const signal = new AbortController().signal as ExternalPass;
const object = { key: 'object', secret: randomBytes(32) };

const encrypt = async (plain: Buffer): Promise<Buffer> => {
  let stored: Buffer = Buffer.alloc(0);
  const putStream = async (_key: string, { content, sizeBytes }: UploadStream) => {
    stored = await buffer(content);
    expect(stored.length).toBe(sizeBytes);
  };
  const stream = { content: Readable.from([plain]), sizeBytes: plain.length };
  await putEncrypted({ putStream }, { ...object, ...stream }, { pace: async () => undefined, signal });
  return stored;
};

const decrypt = (stored: Buffer, secret = object.secret): Promise<Buffer> => {
  // The first part ends inside the header.
  const get = async function* () {
    yield* [stored.subarray(0, 7), stored.subarray(7)];
  };
  return buffer(getEncrypted({ get }, { ...object, secret }, signal));
};

describe('encrypted objects', () => {
  it.each([0, 1, 65_536, 65_537])('restores content of %i bytes', async (sizeBytes) => {
    const plain = randomBytes(sizeBytes);
    expect((await decrypt(await encrypt(plain))).equals(plain)).toBe(true);
  });

  it('uses another stream key for each upload', async () => {
    const plain = Buffer.alloc(64);
    expect((await encrypt(plain)).subarray(-64)).not.toEqual((await encrypt(plain)).subarray(-64));
  });

  it('rejects a truncated object and a wrong key', async () => {
    const stored = await encrypt(randomBytes(100));
    for (const length of [0, 20, 32, stored.length - 1])
      await expect(decrypt(stored.subarray(0, length))).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    await expect(decrypt(stored, randomBytes(32))).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
  });
});
