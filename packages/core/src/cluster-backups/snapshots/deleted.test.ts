import { expect, it } from 'vitest';
import { HOUR_MS } from '../../units';
import { findRotatedSnapshot } from './deleted';
import { formatSnapshotName } from './snapshot-name';

const intervalMs = 6 * HOUR_MS;
const atHour = (hour: number): string => formatSnapshotName(Date.UTC(2026, 0, 1) + hour * HOUR_MS);

it.each([
  ['the schedule has replaced it', [0, 6, 12], 0],
  ['older ones were kept by another rule', [-48, -24, 0, 6, 12], 0],
  ['nothing is replaced', [6, 12], null],
  ['manual backups have displaced it', [0, 6, 6.1], null],
  ['a daily rule had kept it', [-18, 6, 12], null],
])('finds the rotated snapshot if %s', (_, hours, expected) => {
  expect(findRotatedSnapshot(hours.map(atHour), { newest: 2, intervalMs })).toBe(
    expected === null ? null : atHour(expected),
  );
});
