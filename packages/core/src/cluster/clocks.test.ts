import { describe, expect, it } from 'vitest';
import { chooseClusterTime } from './clocks';

const HOUR = 3_600_000;

describe('chooseClusterTime', () => {
  it.each<[string, number[], number | null, number | null]>([
    ['uses the only clock', [HOUR], null, HOUR],
    ['uses the only clock even if that clock was changed', [HOUR], 0, HOUR],
    ['uses the median of three clocks', [0, 3 * HOUR, 5], null, 5],
    ['uses the median of three clocks even if another time was expected', [0, 3 * HOUR, 5], 3 * HOUR, 5],
    ['keeps the expected time when one of two clocks is set forward', [0, 3 * HOUR], 1, 0],
    ['keeps the expected time when one of two clocks is set back', [0, -3 * HOUR], 1, 0],
    ['uses the earlier of two clocks when no time is expected', [0, 3 * HOUR], null, 0],
    ['uses a time that a majority of four clocks has reached when two are ahead', [0, 1, 3 * HOUR, 4 * HOUR], null, 1],
    ['returns null without any clock', [], null, null],
  ])('%s', (_title, clocks, expected, time) => {
    expect(chooseClusterTime(clocks, expected)).toBe(time);
  });
});
