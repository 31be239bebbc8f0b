import { describe, expect, it } from 'vitest';
import { isPauseOf, LONGEST_PAUSE_MS, pauseAfter, pauseIdOf } from './throttle';

describe('the pause after wrong attempts', () => {
  it.each([
    [0, 0],
    [4, 0],
    [5, 1_000],
    [6, 2_000],
    [10, 32_000],
    [14, 512_000],
    [15, LONGEST_PAUSE_MS],
    [10_000, LONGEST_PAUSE_MS],
  ])('%d in a row: %d ms', (failures, ms) => {
    expect(pauseAfter(failures)).toBe(ms);
  });

  it('is kept under a text that does not tell the name', () => {
    expect(pauseIdOf('ada')).toMatch(/^[0-9a-f]{32}$/);
    expect(isPauseOf(`${pauseIdOf('ada')}.0123`, 'ada')).toBe(true);
    expect(isPauseOf(pauseIdOf('adam'), 'ada')).toBe(false);
  });
});
