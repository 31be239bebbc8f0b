import { describe, expect, it } from 'vitest';
import { sumDifferences } from './difference-sums';

const difference = (path: string, kind: string, change: 'added' | 'removed' | 'changed') => ({ path, kind, change });

describe('sumDifferences', () => {
  it('counts the differences of each kind by type of change', () => {
    const sums = sumDifferences([
      difference('access/users/a', 'access/users', 'changed'),
      difference('access/users/b', 'access/users', 'removed'),
      difference('access/users/c', 'access/users', 'removed'),
      difference('schedules/nightly', 'schedules', 'added'),
    ]);
    expect(sums).toEqual([
      { kind: 'access/users', prefix: 'access/users/', total: 3, added: 0, removed: 2, changed: 1 },
      { kind: 'schedules', prefix: 'schedules/', total: 1, added: 1, removed: 0, changed: 0 },
    ]);
  });

  it('derives the path prefix of each kind, including a kind that is a single record', () => {
    const prefixes = sumDifferences([
      difference('access/setup', 'access/setup', 'removed'),
      difference('other:/registry/a', 'other', 'added'),
    ]);
    expect(prefixes.map(({ prefix }) => prefix)).toEqual(['access/setup', 'other:']);
  });

  it('returns an empty list if nothing differs', () => {
    expect(sumDifferences([])).toEqual([]);
  });
});
