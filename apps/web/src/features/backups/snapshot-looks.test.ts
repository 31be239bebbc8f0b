import { describe, expect, it } from 'vitest';
import { reasonOf, restoreMsOf } from './snapshot-looks';
import { copyOf, snapshotAt } from './testing/snapshots';

const AT = '2026-11-21T03:15:00.000Z';

describe('reasonOf', () => {
  it('says how many copies are proven', () => {
    expect(reasonOf(snapshotAt(AT))).toBe('passed a test restore');
    expect(reasonOf(snapshotAt(AT, { copies: [copyOf('r1'), copyOf('r2', {}, 'not-yet')] }))).toBe(
      '1 of 2 copies passed a test restore',
    );
  });

  it('gives the finding of the check that failed', () => {
    expect(reasonOf(snapshotAt(AT, { state: 'failed' }))).toBe('the last 32 bytes are not the hash of the rest');
  });

  it('tells waiting from being away', () => {
    expect(reasonOf(snapshotAt(AT, { state: 'not-yet' }))).toBe('the backup is waiting for a test restore');
    expect(
      reasonOf(snapshotAt(AT, { state: 'not-yet', copies: [copyOf('r1', { isReachable: false }, 'not-yet')] })),
    ).toBe('all replicas with a copy are offline');
  });
});

describe('restoreMsOf', () => {
  it('is what was measured last', () => {
    const measured = (replica: string, at: string, restoreMs: number | null) =>
      copyOf(replica, { verification: { state: 'verified', at, checks: [], restoreMs } });
    const copies = [
      measured('r1', '2026-11-20T03:16:00.000Z', 900),
      measured('r2', '2026-11-21T03:16:00.000Z', 1_400),
      measured('r3', '2026-11-22T03:16:00.000Z', null),
    ];
    expect(restoreMsOf({ copies })).toBe(1_400);
    expect(restoreMsOf({ copies: [copyOf('r1', {}, 'not-yet')] })).toBeNull();
  });
});
