// Fake snapshots, keys and encodings for tests that read or write snapshot files.

import { createHash, randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { toAgeIdentity } from '@quorate/kit/age';
import { type Encoding, encodeSnapshot, type IdentityLookup, type SnapshotFileKey } from '../snapshot-codec';
import type { SnapshotDecodeDeps } from '../stored-snapshot';

export const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

/** Creates a fake snapshot with a valid SHA-256 footer. Half of its content is compressible. */
export const createFakeSnapshot = (bytes = 500_000): Buffer => {
  const content = Buffer.concat([Buffer.alloc(bytes / 2), randomBytes(bytes / 2)]);
  return Buffer.concat([content, sha256(content)]);
};

/** Yields the content in chunks of `size` bytes. */
export async function* toChunks(content: Uint8Array, size = 30_000): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < content.length; offset += size) yield content.subarray(offset, offset + size);
}
/** Copies a stream into one buffer. */
export const collect = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const parts: Uint8Array[] = [];
  for await (const part of stream) parts.push(Buffer.from(part));
  return Buffer.concat(parts);
};

/** A fake file key. `keys` below finds only this key. */
export const fileKey: SnapshotFileKey = { keyId: '0123456789abcdef', identity: toAgeIdentity(randomBytes(32)) };
export const keys: IdentityLookup = {
  getIdentity: async (keyId) => {
    if (keyId !== fileKey.keyId)
      throw new AppError('SNAPSHOT_KEY_UNKNOWN', { message: `there is no cluster key ${keyId} here` });
    return fileKey.identity;
  },
};
/** Dependencies that can decode plain snapshots and snapshots that are encrypted with `fileKey`. */
export const fakeDecodeDeps: SnapshotDecodeDeps = { keys, freeBytes: async () => 1e12 };

/** All combinations of compression and encryption, starting with the plain format. */
export const ENCODINGS: readonly (Pick<Encoding, 'compression' | 'key'> & { readonly name: string })[] = [
  { name: 'plain', compression: 'none', key: null },
  { name: 'compressed', compression: 'gzip', key: null },
  { name: 'encrypted', compression: 'none', key: fileKey },
  { name: 'compressed and encrypted', compression: 'gzip', key: fileKey },
];

/** Returns the file content for a snapshot in the given encoding. */
export const encodeToBuffer = (plain: Buffer, encoding: Pick<Encoding, 'compression' | 'key'>): Promise<Buffer> =>
  collect(encodeSnapshot(toChunks(plain), { ...encoding, databaseBytes: plain.length - 32 }));
