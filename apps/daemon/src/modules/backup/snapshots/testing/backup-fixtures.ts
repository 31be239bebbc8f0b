import type { CatalogueRecord } from '@quorate/core/backup/catalogue';
import type { Manifest } from '@quorate/core/backup/manifest';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';

/** The manifest of a snapshot that replica `n1` has taken. */
export const makeManifest = (part: Partial<Manifest> & Pick<Manifest, 'name'>): Manifest => ({
  v: 1,
  takenAtMs: snapshotTimeOf(part.name) ?? 0,
  origin: 'scheduled',
  sizeBytes: 32,
  sha256: 'ab'.repeat(32),
  revision: '42',
  keys: { jobs: 3 },
  cluster: { clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n1', memberId: 'a1' },
  versions: { quorate: '0.1.0', etcd: '3.5.16' },
  durationMs: 12,
  signature: null,
  ...part,
});

/** The record of such a snapshot, neither verified nor copied. */
export const makeCatalogueRecord = (
  manifest: Parameters<typeof makeManifest>[0],
  part: Partial<CatalogueRecord> = {},
): CatalogueRecord => {
  const made = makeManifest(manifest);
  return { v: 1, manifest: made, verification: null, copiedFrom: null, currentAtMs: made.takenAtMs, ...part };
};
