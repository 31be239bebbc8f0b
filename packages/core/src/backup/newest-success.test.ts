import { describe, expect, it } from 'vitest';
import type { CatalogueRecord } from './catalogue';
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
  part: Partial<CatalogueRecord>,
  origin: CatalogueRecord['manifest']['origin'] = 'scheduled',
): CatalogueRecord => ({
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
  ...part,
});

describe('the newest proven backup of a replica', () => {
  it('is none without records, and none while nothing is verified', () => {
    expect(newestSuccessMs([], 1_000)).toBeNull();
    expect(newestSuccessMs([null, record({ currentAtMs: 900 })], 1_000)).toBeNull();
    expect(newestSuccessMs([record({ verification: verified(50, 'failed') })], 1_000)).toBeNull();
  });

  it('counts from its verification, and again each time it was found still current', () => {
    expect(
      newestSuccessMs(
        [record({ verification: verified(50) }), record({ verification: verified(40), currentAtMs: 10 })],
        1_000,
      ),
    ).toBe(50);
    expect(newestSuccessMs([record({ verification: verified(50), currentAtMs: 700 })], 1_000)).toBe(700);
  });

  it('is none that a wrong clock has dated ahead', () => {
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

  it('is its own: what it pulled or was given tells nothing of it', () => {
    expect(newestSuccessMs([record({ verification: verified(50), copiedFrom: 'n2' })], 1_000)).toBeNull();
    expect(newestSuccessMs([record({ verification: verified(50) }, 'imported')], 1_000)).toBeNull();
  });
});
