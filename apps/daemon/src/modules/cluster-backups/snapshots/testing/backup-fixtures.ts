import type { CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';

/** Builds the manifest of a snapshot that replica `n1` created. */
export const makeManifest = (overrides: Partial<Manifest> & Pick<Manifest, 'name'>): Manifest => ({
  v: 1,
  takenAtMs: parseSnapshotTime(overrides.name) ?? 0,
  origin: 'scheduled',
  sizeBytes: 32,
  sha256: 'ab'.repeat(32),
  revision: '42',
  keys: { jobs: 3 },
  cluster: { clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n1', memberId: 'a1' },
  versions: { quorate: '0.5.0', etcd: '3.5.16' },
  durationMs: 12,
  signature: null,
  ...overrides,
});

/** Builds the catalog record of such a snapshot. By default, it is unverified and not a copy. */
export const makeCatalogRecord = (
  manifest: Parameters<typeof makeManifest>[0],
  overrides: Partial<CatalogRecord> = {},
): CatalogRecord => {
  const fullManifest = makeManifest(manifest);
  return {
    v: 1,
    manifest: fullManifest,
    verification: null,
    copiedFrom: null,
    currentAtMs: fullManifest.takenAtMs,
    ...overrides,
  };
};
