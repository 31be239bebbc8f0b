import { describe, expect, it } from 'vitest';
import type { CatalogRecord } from './catalog';
import { newestSuccessMs } from './newest-success';
import type { Verification } from './verification';

const NAME = 'quorate-20260606T031500Z.db';
const verified = (atMs: number, outcome: 'passed' | 'failed' = 'passed'): Verification => ({
  v: 1,
  atMs,
  by: 'n1',
  checks: [{ check: 'footer', outcome, detail: 'as it says' }],
  found: { revision: '42', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: 100,
});
const record = (
  overrides: Partial<CatalogRecord>,
  origin: CatalogRecord['manifest']['origin'] = 'scheduled',
): CatalogRecord => ({
  v: 1,
  manifest: {
    v: 1,
    name: NAME,
    takenAtMs: 1,
    origin,
    sizeBytes: 100,
    sha256: 'a'.repeat(64),
    revision: '42',
    keys: null,
    cluster: null,
    versions: { quorate: '0', etcd: '3' },
    durationMs: 1,
    signature: null,
  },
  verification: null,
  copiedFrom: null,
  currentAtMs: 1,
  ...overrides,
});

describe('newestSuccessMs', () => {
  it('returns null if no snapshot is verified', () => {
    expect(newestSuccessMs([], 1_000)).toBeNull();
    expect(newestSuccessMs([null, record({ currentAtMs: 900 })], 1_000)).toBeNull();
    expect(newestSuccessMs([record({ verification: verified(50, 'failed') })], 1_000)).toBeNull();
  });

  it('returns the later of the verification time and the time the snapshot was last found current', () => {
    expect(
      newestSuccessMs(
        [record({ verification: verified(50) }), record({ verification: verified(40), currentAtMs: 10 })],
        1_000,
      ),
    ).toBe(50);
    expect(newestSuccessMs([record({ verification: verified(50), currentAtMs: 700 })], 1_000)).toBe(700);
  });

  it('ignores timestamps in the future', () => {
    const ahead = 1_000 + 3_600_000;
    expect(
      newestSuccessMs(
        [
          record({ verification: verified(50), currentAtMs: ahead }),
          record({ verification: verified(ahead), currentAtMs: 40 }),
        ],
        1_000,
      ),
    ).toBe(50);
  });

  it('ignores copied and imported snapshots', () => {
    expect(newestSuccessMs([record({ verification: verified(50), copiedFrom: 'n2' })], 1_000)).toBeNull();
    expect(newestSuccessMs([record({ verification: verified(50) }, 'imported')], 1_000)).toBeNull();
  });
});
