import { describe, expect, it } from 'vitest';
import { judgeClocks } from './clocks';

const HOUR = 3_600_000;

describe('the time of the cluster', () => {
  it.each<[string, number[], number | null, number | null]>([
    ['is that of the one clock there is', [HOUR], null, HOUR],
    ['is that of one clock that was set, too: nobody contradicts', [HOUR], 0, HOUR],
    ['is the middle one of three, whoever is wrong', [0, 3 * HOUR, 5], null, 5],
    ['is the middle one of three, also against what it was', [0, 3 * HOUR, 5], 3 * HOUR, 5],
    ['goes on where it was when one of two clocks is set ahead', [0, 3 * HOUR], 1, 0],
    ['goes on where it was when one of two clocks is set back', [0, -3 * HOUR], 1, 0],
    [
      'is that of the clock behind when two differ from the beginning: what came too early cannot be undone',
      [0, 3 * HOUR],
      null,
      0,
    ],
    ['has been reached by a majority of four, also when two are ahead', [0, 1, 3 * HOUR, 4 * HOUR], null, 1],
    ['is not known without a clock', [], null, null],
  ])('%s', (_title, clocks, expected, time) => {
    expect(judgeClocks(clocks, expected)).toBe(time);
  });
});
