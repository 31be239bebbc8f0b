import { createHash, randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { type Encoding, encodeSnapshot, type FileKeyOf, type OpenFileKey } from '../snapshot-codec';
import type { PlainDeps } from '../stored-snapshot';

export const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

/** As etcd writes it: its last 32 bytes are the SHA-256 of what precedes them. Half of it can be made smaller. */
export const wholeSnapshot = (bytes = 500_000): Buffer => {
  const content = Buffer.concat([Buffer.alloc(bytes / 2), randomBytes(bytes / 2)]);
  return Buffer.concat([content, sha256(content)]);
};

export async function* pieces(content: Uint8Array, size = 30_000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < content.length; at += size) yield content.subarray(at, at + size);
}
export const collect = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const parts: Uint8Array[] = [];
  for await (const part of stream) parts.push(Buffer.from(part));
  return Buffer.concat(parts);
};

/** A key of a file, as pki would make it, and what opens it. */
export const fileKey: FileKeyOf = { keyId: '0123456789abcdef', fileKey: randomBytes(32), wrapped: 'sealed.key' };
export const keys: OpenFileKey = {
  open: async ({ keyId, wrapped }) => {
    if (keyId !== fileKey.keyId)
      throw new AppError('SNAPSHOT_KEY_UNKNOWN', { message: `there is no cluster key ${keyId} here` });
    if (wrapped !== fileKey.wrapped) throw new AppError('SNAPSHOT_CORRUPT', { message: 'its key was changed' });
    return fileKey.fileKey;
  },
};
/** For snapshots that lie as etcd wrote them, and these. */
export const storedDeps: PlainDeps = { keys, freeBytes: async () => 1e12 };

/** The ways in which a snapshot is stored. */
export const WAYS: readonly (Pick<Encoding, 'compression' | 'key'> & { readonly name: string })[] = [
  { name: 'as etcd wrote it', compression: 'none', key: null },
  { name: 'compressed', compression: 'gzip', key: null },
  { name: 'encrypted', compression: 'none', key: fileKey },
  { name: 'compressed and encrypted', compression: 'gzip', key: fileKey },
];

export const encoded = (plain: Buffer, way: Pick<Encoding, 'compression' | 'key'>): Promise<Buffer> =>
  collect(encodeSnapshot(pieces(plain), { ...way, databaseBytes: plain.length - 32 }));
