import { describe, expect, it } from 'vitest';
import { figureInTurn, turns } from './in-turn';

const figure = { what: 'a start', format: (value: number) => `${value} ms`, wanted: { ratio: 0.5, beside: 'abcdef0' } };
const own = { name: 'this build', values: [40, 900, 50] };

describe('two builds in turn', () => {
  it('lets the one that went first in a round go last in the next', () => {
    expect(turns(['a', 'b'], 3)).toEqual(['a', 'b', 'b', 'a', 'a', 'b']);
    expect(turns(['a'], 2)).toEqual(['a', 'a']);
  });

  it('holds the ratio of the medians against the one that was promised', () => {
    const row = { what: 'a start, median of 3', measured: '50 ms' };
    expect(figureInTurn(figure, own, { name: 'abcdef0', values: [100, 100, 1] })).toEqual({
      ...row,
      against: 'abcdef0 100 ms, ratio 0.50 (≤ 0.5)',
      verdict: 'met',
    });
    expect(figureInTurn(figure, own, { name: 'abcdef0', values: [99, 99, 99] }).verdict).toBe('missed');
  });

  it('judges nothing beside another build than the promised one, or alone', () => {
    expect(figureInTurn(figure, own, { name: '1234567', values: [10] })).toMatchObject({
      against: '1234567 10 ms, ratio 5.00',
      verdict: 'informs',
    });
    expect(figureInTurn(figure, own, null)).toMatchObject({
      measured: '50 ms',
      against: '≤ 0.5 × that of abcdef0',
      verdict: 'informs',
    });
  });

  it('judges what has a limit of its own beside any build', () => {
    const limited = { what: 'a start', format: String, limit: 50 };
    expect(figureInTurn(limited, own, null)).toMatchObject({ against: '≤ 50', verdict: 'met' });
    expect(figureInTurn({ ...limited, limit: 49 }, own, { name: '1234567', values: [10] })).toMatchObject({
      against: '≤ 49, 1234567 10',
      verdict: 'missed',
    });
  });
});
