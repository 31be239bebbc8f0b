import type { Snapshot } from '@quorate/core/api/backups';
import { describe, expect, it } from 'vitest';
import { usualOpeningMs } from './usual-opening';

const copy = (at: string | null, restoreMs: number | null): Snapshot['copies'][number] => ({
  replica: 'r1',
  copiedFrom: null,
  isReachable: true,
  verification: { state: restoreMs === null ? 'not-yet' : 'verified', at, checks: [], restoreMs },
});

describe('how long a snapshot usually takes to open', () => {
  it('is what its newest verification measured', () => {
    expect(
      usualOpeningMs({
        copies: [copy('2026-06-06T03:00:00.000Z', 900), copy('2026-06-07T03:00:00.000Z', 700), copy(null, null)],
      }),
    ).toBe(700);
  });

  it('is not known before it was restored once', () => {
    expect(usualOpeningMs({ copies: [copy(null, null)] })).toBeNull();
    expect(usualOpeningMs(undefined)).toBeNull();
  });
});
