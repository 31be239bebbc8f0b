import { describe, expect, it } from 'vitest';
import { SnapshotEncodingSchema } from './encoding';
import { formatEncoding } from './format-encoding';
import { ManifestSchema, signedText } from './manifest';

const KEY = '0123456789abcdef';
const encoding = {
  compression: 'gzip',
  encryption: 'cluster-key',
  keyId: KEY,
  plainSizeBytes: 100,
  plainSha256: 'a'.repeat(64),
} as const;
const manifest = {
  v: 1,
  name: 'quorate-20260606T031500Z.db',
  takenAtMs: 0,
  origin: 'scheduled',
  sizeBytes: 10,
  sha256: 'b'.repeat(64),
  revision: '7',
  keys: {},
  cluster: null,
  versions: { quorate: '1', etcd: '3' },
  durationMs: 1,
  signature: null,
} as const;

describe('snapshot encoding', () => {
  it('is formatted with the key ID, never the key', () => {
    expect(formatEncoding(encoding)).toBe(`gzip, age with cluster key ${KEY}`);
    expect(formatEncoding({ compression: 'gzip', keyId: null })).toBe('gzip');
    expect(formatEncoding({ compression: 'none', keyId: KEY })).toBe(`age with cluster key ${KEY}`);
  });

  it('rejects an unknown compression or an invalid key ID', () => {
    expect(SnapshotEncodingSchema.safeParse(encoding).success).toBe(true);
    expect(SnapshotEncodingSchema.safeParse({ ...encoding, compression: 'zip' }).success).toBe(false);
    expect(SnapshotEncodingSchema.safeParse({ ...encoding, keyId: 'secret' }).success).toBe(false);
  });

  it('is covered by the manifest signature, and does not affect the signed text when absent', () => {
    const plain = ManifestSchema.parse(manifest);
    expect('encoding' in plain).toBe(false);
    expect(signedText(plain)).not.toContain('encoding');
    const encoded = ManifestSchema.parse({ ...manifest, encoding });
    expect(encoded.encoding).toEqual(encoding);
    expect(signedText(encoded)).toContain(encoding.plainSha256);
  });
});
