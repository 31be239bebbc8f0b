import { createHash, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { createSnapshotHasher } from './snapshot-hasher';

const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();
const content = randomBytes(5_000);
const snapshot = Buffer.concat([content, sha256(content)]);
const hashInChunks = (bytes: Buffer, size: number) => {
  const hasher = createSnapshotHasher();
  for (let offset = 0; offset < bytes.length; offset += size) hasher.add(bytes.subarray(offset, offset + size));
  return hasher.end();
};

describe('createSnapshotHasher', () => {
  it.each([1, 7, 31, 32, 33, 4_999, 6_000])('accepts a valid snapshot in chunks of %i bytes', (size) => {
    expect(hashInChunks(snapshot, size)).toEqual({
      sizeBytes: snapshot.length,
      sha256: sha256(snapshot).toString('hex'),
      hasValidFooter: true,
    });
  });

  it('detects a modified byte or a truncated snapshot', () => {
    for (const offset of [0, 2_500, 4_999, 5_000, 5_031]) {
      const changed = Buffer.from(snapshot);
      changed[offset] = (changed[offset] ?? 0) ^ 1;
      expect(hashInChunks(changed, 100).hasValidFooter).toBe(false);
    }
    for (const length of [0, 31, 32, 5_000, 5_031])
      expect(hashInChunks(snapshot.subarray(0, length), 100).hasValidFooter).toBe(false);
  });
});
