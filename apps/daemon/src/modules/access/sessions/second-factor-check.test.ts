import { describe, expect, it } from 'vitest';
import { checkTotp } from './second-factor-check';

/** RFC 6238, appendix B: the secret of the SHA-1 rows, and the last six of their eight digits. */
const RFC_SECRET = 'GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ';

describe('six digits by time', () => {
  it.each([
    [59, '287082'],
    [1_111_111_109, '081804'],
    [1_111_111_111, '050471'],
    [1_234_567_890, '005924'],
    [2_000_000_000, '279037'],
  ])('at second %d are those of RFC 6238', (seconds, code) => {
    expect(checkTotp(RFC_SECRET, code, { nowMs: seconds * 1_000, lastStep: 0 })).toBe(Math.floor(seconds / 30));
  });

  it('of the step before and after are good, further ones and used ones are not', () => {
    const at = (seconds: number, lastStep = 0) => checkTotp(RFC_SECRET, '005924', { nowMs: seconds * 1_000, lastStep });
    const step = Math.floor(1_234_567_890 / 30);
    expect(at(1_234_567_890 + 30)).toBe(step);
    expect(at(1_234_567_890 - 30)).toBe(step);
    expect(at(1_234_567_890 + 61)).toBeNull();
    expect(at(1_234_567_890 - 61)).toBeNull();
    expect(at(1_234_567_890, step)).toBeNull();
    expect(at(1_234_567_890, step - 1)).toBe(step);
  });
});
