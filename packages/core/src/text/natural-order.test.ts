import { describe, expect, it } from 'vitest';
import { compareNatural } from './natural-order';

describe('compareNatural', () => {
  it('compares the numbers in names and versions numerically', () => {
    expect(['replica-10', 'replica-2', 'replica', 'other', 'replica-1b', 'replica-1'].sort(compareNatural)).toEqual([
      'other',
      'replica',
      'replica-1',
      'replica-1b',
      'replica-2',
      'replica-10',
    ]);
    expect(['3.5.16', '3.10.1', '3.5.9'].sort(compareNatural)).toEqual(['3.5.9', '3.5.16', '3.10.1']);
  });

  it('returns zero only for equal strings, and is antisymmetric', () => {
    expect(compareNatural('a1', 'a1')).toBe(0);
    expect(compareNatural('', '')).toBe(0);
    for (const [a, b] of [
      ['a01', 'a1'],
      ['1', 'a'],
      ['', 'a'],
      ['A', 'a'],
    ] as const) {
      expect(Math.sign(compareNatural(a, b)), `${a} and ${b}`).toBe(-Math.sign(compareNatural(b, a)));
      expect(compareNatural(a, b)).not.toBe(0);
    }
  });
});
