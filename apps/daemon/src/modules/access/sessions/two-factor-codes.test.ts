import { describe, expect, it } from 'vitest';
import { checkTotp } from './two-factor-codes';

/** The SHA-1 secret from RFC 6238, appendix B. The tests use the last six of the eight digits listed there. */
const RFC_SECRET = 'GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ';

describe('checkTotp', () => {
  it.each([
    [59, '287082'],
    [1_111_111_109, '081804'],
    [1_111_111_111, '050471'],
    [1_234_567_890, '005924'],
    [2_000_000_000, '279037'],
  ])('accepts the RFC 6238 test vector for Unix time %d', (seconds, code) => {
    expect(checkTotp(RFC_SECRET, code, { nowMs: seconds * 1_000, lastStep: 0 })).toBe(Math.floor(seconds / 30));
  });

  it('accepts codes of adjacent time steps, and rejects more distant and already used steps', () => {
    const checkAt = (seconds: number, lastStep = 0) =>
      checkTotp(RFC_SECRET, '005924', { nowMs: seconds * 1_000, lastStep });
    const step = Math.floor(1_234_567_890 / 30);
    expect(checkAt(1_234_567_890 + 30)).toBe(step);
    expect(checkAt(1_234_567_890 - 30)).toBe(step);
    expect(checkAt(1_234_567_890 + 61)).toBeNull();
    expect(checkAt(1_234_567_890 - 61)).toBeNull();
    expect(checkAt(1_234_567_890, step)).toBeNull();
    expect(checkAt(1_234_567_890, step - 1)).toBe(step);
  });
});
