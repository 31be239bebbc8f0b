import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { describe, expect, it } from 'vitest';
import { estimateOpenTimeMs } from './estimate-open-time';

const copy = (at: string | null, restoreMs: number | null): Snapshot['copies'][number] => ({
  replica: 'r1',
  copiedFrom: null,
  isReachable: true,
  verification: { state: restoreMs === null ? 'pending' : 'verified', at, checks: [], restoreMs },
});

describe('estimateOpenTimeMs', () => {
  it('returns the duration that the latest verification measured', () => {
    expect(
      estimateOpenTimeMs({
        copies: [copy('2026-06-06T03:00:00.000Z', 900), copy('2026-06-07T03:00:00.000Z', 700), copy(null, null)],
      }),
    ).toBe(700);
  });

  it('returns null if the backup has never been restored', () => {
    expect(estimateOpenTimeMs({ copies: [copy(null, null)] })).toBeNull();
    expect(estimateOpenTimeMs(undefined)).toBeNull();
  });
});
