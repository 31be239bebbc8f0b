import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { describe, expect, it } from 'vitest';
import { count, formatSeconds, formatTimeAgo, formatTimestamp, formatTimeUntil } from './format';
import { formatKeyValues, formatTable } from './table';

const NOW = Date.parse('2026-01-02T03:04:05.000Z');

describe('number and time formatting', () => {
  it.each([
    [-1, '0 s'],
    [0.4, '0 s'],
    [59, '59 s'],
    [59.6, '1 min'],
    [75, '1 min 15 s'],
    [3_600, '1 h'],
    [5_400, '1 h 30 min'],
    [90_000, '1 d 1 h'],
  ])('formats %d seconds as %s', (value, text) => {
    expect(formatSeconds(value)).toBe(text);
  });

  it('formats relative times and pluralizes counts', () => {
    expect(formatTimeAgo(null, NOW)).toBe('never');
    expect(formatTimeAgo('2026-01-02T03:04:04.500Z', NOW)).toBe('now');
    expect(formatTimeAgo('2026-01-22T03:04:05.000Z', NOW)).toBe('in 20 d');
    expect(formatTimeAgo('2026-01-02T03:03:05.000Z', NOW)).toBe('1 min ago');
    expect(formatTimeUntil('2026-01-02T04:04:05.000Z', NOW)).toBe('in 1 h');
    expect(formatTimeUntil('2026-01-02T03:04:00.000Z', NOW)).toBe('5 s ago');
    expect([count(1, 'use'), count(2, 'use')]).toEqual(['1 use', '2 uses']);
  });
});

describe('text layout', () => {
  it('aligns table columns and omits columns that are empty in every row', () => {
    const columns = [
      { title: 'NAME', cell: (row: { name: string }) => row.name },
      { title: 'EMPTY', cell: () => '' },
      { title: 'N', cell: (row: { name: string }) => String(row.name.length), align: 'right' as const },
    ];
    expect(formatTable(columns, [{ name: 'a' }, { name: 'longer name' }])).toBe(
      'NAME          N\na             1\nlonger name  11\n',
    );
  });

  it('replaces control characters and bidirectional overrides', () => {
    expect(sanitizeLine('a\u001b[31mb\nc\u202ed')).toBe('a [31mb c d');
    expect(
      formatKeyValues([
        ['a', 'x\ny'],
        ['long', null],
        ['bb', 'z'],
      ]),
    ).toBe('a   x y\nbb  z\n');
  });
});

it('formats a timestamp in the given time zone, followed by its relative time', () => {
  const nowMs = Date.parse('2026-01-02T03:04:15.000Z');
  expect(formatTimestamp('2026-01-02T03:04:05.000Z', nowMs, 'Europe/Berlin')).toMatch(
    /^2026-01-02 04:04:05 \S+ \(10 s ago\)$/,
  );
  expect(formatTimestamp('2026-01-02T03:05:15.000Z', nowMs, 'Asia/Kolkata')).toMatch(
    /^2026-01-02 08:35:15 \S+ \(in 1 min\)$/,
  );
  expect(formatTimestamp('2026-01-02T03:04:05.000Z', nowMs, 'UTC')).toBe('2026-01-02 03:04:05 UTC (10 s ago)');
});
