import { expect, it } from 'vitest';
import type { Manifest } from './manifest';
import { isOfUnusedCluster } from './protected-snapshots';

const makeManifest = (overrides: Partial<Manifest>): Manifest => ({
  v: 1,
  name: 'quorate-20260606T031500Z.db',
  takenAtMs: 1,
  origin: 'scheduled',
  sizeBytes: 1,
  sha256: 'ab'.repeat(32),
  revision: '9',
  keys: { access: 1, events: 3 },
  cluster: { clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n1', memberId: 'a' },
  versions: { quorate: '0', etcd: '3' },
  durationMs: 1,
  signature: null,
  ...overrides,
});

it("isOfUnusedCluster is true only for a scheduled snapshot of the host's former cluster, if it had no users", () => {
  expect(isOfUnusedCluster(makeManifest({}), 'c1')).toBe(true);
  for (const overrides of [
    { origin: 'on-demand' as const },
    { keys: { access: 5 } },
    { keys: null },
    { cluster: null },
  ])
    expect(isOfUnusedCluster(makeManifest(overrides), 'c1')).toBe(false);
  for (const formerClusterId of ['c2', null]) expect(isOfUnusedCluster(makeManifest({}), formerClusterId)).toBe(false);
});
