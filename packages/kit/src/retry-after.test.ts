import { expect, it } from 'vitest';
import { parseRetryAfter } from './retry-after';

const NOW_MS = Date.parse('2026-03-01T12:00:00Z');

it.each([
  ['120', 120_000],
  [' 1.5 ', 1_500],
  ['Sun, 01 Mar 2026 12:00:30 GMT', 30_000],
  ['Sunday, 01-Mar-26 12:00:30 GMT', 30_000],
  ['Sun Mar  1 12:00:30 2026', 30_000],
  ['99999999999999999999', 3_600_000],
  ['Mon, 01 Mar 2027 12:00:00 GMT', 3_600_000],
  ...['0', '-5', '', 'soon', '1e3', 'Sun, 01 Mar 2026 11:00:00 GMT'].map((value): [string, undefined] => [
    value,
    undefined,
  ]),
])('reads Retry-After "%s" as %s ms', (value, expected) => {
  expect(parseRetryAfter({ 'retry-after': value }, NOW_MS).retryAfterMs).toBe(expected);
});

it('measures a date against the clock of the server', () => {
  const headers = { 'retry-after': 'Sun, 01 Mar 2026 09:00:20 GMT', date: 'Sun, 01 Mar 2026 09:00:00 GMT' };
  expect(parseRetryAfter(headers, NOW_MS)).toEqual({ retryAfterMs: 20_000 });
});
