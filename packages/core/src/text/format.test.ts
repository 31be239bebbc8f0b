import { describe, expect, it } from 'vitest';
import { formatBytes, formatElapsed, formatTime, pluralize } from './format';

describe('text formatters', () => {
  it('formats sizes with binary units', () => {
    expect([0, 1536, 16_056_320, 1024 ** 3 - 1].map(formatBytes)).toEqual(['0 B', '1.5 KiB', '15.3 MiB', '1 GiB']);
  });

  it('formats durations in a unit that fits', () => {
    expect([250.4, 1_500, 60_000, 600_000, 9_000_000].map(formatElapsed)).toEqual([
      '250 ms',
      '1.5 s',
      '60 s',
      '10 min',
      '2.5 h',
    ]);
  });

  it('formats times in UTC without fractions, and keeps invalid values', () => {
    expect(formatTime('2026-12-26T17:57:20.008Z')).toBe('2026-12-26 17:57:20 UTC');
    expect(formatTime(0)).toBe('1970-01-01 00:00:00 UTC');
    expect(formatTime('unknown')).toBe('unknown');
  });

  it('uses the singular only for a count of one', () => {
    expect([pluralize(0, 'voter'), pluralize(1n, 'voter'), pluralize(2, 'entry', 'entries')]).toEqual([
      '0 voters',
      '1 voter',
      '2 entries',
    ]);
  });
});
