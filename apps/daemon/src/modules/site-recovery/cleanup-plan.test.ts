import { describe, expect, it } from 'vitest';
import { planCleanup } from './cleanup-plan';

const plan = (ageDaysByKey: Record<string, number>, used: string[] = []) => {
  const toObject = ([key, days]: [string, number]) => ({ key, sizeBytes: 1, modifiedAtMs: -days * 86_400_000 });
  return planCleanup(Object.entries(ageDaysByKey).map(toObject), new Set(used), 0);
};

describe('planCleanup', () => {
  it('only marks a copy that has just become unused, however old the copy is', () => {
    expect(plan({ a: 400, b: 400 }, ['b'])).toEqual({ create: ['a.unused'], remove: [] });
  });

  it('deletes a copy that has been unused for 30 days', () => {
    expect(plan({ a: 400, 'a.unused': 31, b: 400, 'b.unused': 29 })).toEqual({ create: [], remove: ['a', 'a.unused'] });
  });

  it('deletes only the marker of a copy that is used again or is gone', () => {
    expect(plan({ a: 400, 'a.unused': 31, 'b.unused': 1 }, ['a']).remove).toEqual(['a.unused', 'b.unused']);
  });
});
