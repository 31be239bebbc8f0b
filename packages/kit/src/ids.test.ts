import { describe, expect, it } from 'vitest';
import { createEventId, randomHex } from './ids';

describe('createEventId', () => {
  it('creates IDs that sort lexicographically by time', () => {
    const times = [0, 1, 999, 1_750_000_000_000, 1_750_000_000_001, 2 ** 47];
    const ids = times.map((time) => createEventId(time));
    expect([...ids].sort()).toEqual(ids);
    expect(ids.every((id) => /^[0-9a-f]{32}$/.test(id))).toBe(true);
  });

  it('creates different IDs within one millisecond', () => {
    expect(createEventId(5)).not.toBe(createEventId(5));
  });
});

describe('randomHex', () => {
  it('encodes the bytes in hexadecimal', () => {
    expect(randomHex(3, () => Uint8Array.from([0, 15, 255]))).toBe('000fff');
    expect(randomHex(16)).toHaveLength(32);
  });

  it('never returns bytes that were already used or zeroed', () => {
    const halves = Array.from({ length: 2_000 }, (_, index) => randomHex(16 + (index % 7))).flatMap((hex) => [
      hex.slice(0, 16),
      hex.slice(-16),
    ]);
    expect(new Set([...halves, '0'.repeat(16)]).size).toBe(4_001);
    expect(randomHex(5_000)).toHaveLength(10_000);
  });
});
