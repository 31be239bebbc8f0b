import { createClusterKey, withAddedKey, withCurrentKey } from '@quorate/pki/cluster-key';
import { describe, expect, it } from 'vitest';
import { isSignedBy, signManifest } from './snapshot-dir';
import { makeManifest } from './testing/backup-fixtures';

const manifest = makeManifest({ name: 'quorate-20260606T031500Z.db' });
const old = createClusterKey();
const next = createClusterKey();

describe('manifest signatures', () => {
  it('are valid only for the signing key and an unmodified manifest', () => {
    const signed = signManifest(manifest, old.key);
    expect(isSignedBy(signed, old.key)).toBe(true);
    expect(isSignedBy({ ...signed, sizeBytes: signed.sizeBytes + 1 }, old.key)).toBe(false);
    expect(isSignedBy(signed, next.key)).toBe(false);
    expect(isSignedBy(signManifest(manifest, null), old.key)).toBe(false);
  });

  it('stay valid after a cluster key rotation', () => {
    const replaced = withCurrentKey(withAddedKey(old, next), next.key.keyId)?.key;
    expect(replaced?.keyId).toBe(next.key.keyId);
    if (replaced === undefined) return;
    expect(isSignedBy(signManifest(manifest, old.key), replaced)).toBe(true);
    expect(isSignedBy(signManifest(manifest, replaced), next.key)).toBe(true);
    expect(isSignedBy(signManifest(manifest, createClusterKey().key), replaced)).toBe(false);
  });
});
