import { describe, expect, it } from 'vitest';
import { formatSnapshotName, manifestFileName, parseSnapshotTime } from './snapshot-name';

describe('snapshot names', () => {
  it('encode the UTC time to the second and can be parsed', () => {
    const timeMs = Date.UTC(2026, 5, 6, 3, 15, 0);
    expect(formatSnapshotName(timeMs + 999)).toBe('quorate-20260606T031500Z.db');
    expect(parseSnapshotTime(formatSnapshotName(timeMs))).toBe(timeMs);
    expect(manifestFileName('quorate-20260606T031500Z.db')).toBe('quorate-20260606T031500Z.db.json');
  });

  it('include a checksum prefix that distinguishes files from the same second', () => {
    const timeMs = Date.UTC(2026, 5, 6, 3, 15, 0);
    const names = ['a', 'b'].map((digit) => formatSnapshotName(timeMs, digit.repeat(64)));
    expect(names).toEqual(['quorate-20260606T031500Z-aaaaaaaa.db', 'quorate-20260606T031500Z-bbbbbbbb.db']);
    expect(names.map((name) => parseSnapshotTime(name))).toEqual([timeMs, timeMs]);
    expect([formatSnapshotName(timeMs + 1_000), ...names, formatSnapshotName(timeMs)].sort().at(-1)).toBe(
      formatSnapshotName(timeMs + 1_000),
    );
  });

  it('are distinguishable from other file names', () => {
    const foreign = [
      'quorate-20260606T031500Z.db.tmp',
      'quorate-20261306T031500Z.db',
      'quorate-20260606T031500Z-aaaaaaa.db',
      'quorate-20260606T031500Z-AAAAAAAA.db',
      'quorate-20260230T000000Z.db',
      'other-20260606T031500Z.db',
      'notes.txt',
      '',
    ];
    expect(foreign.map(parseSnapshotTime)).toEqual(foreign.map(() => null));
  });
});
