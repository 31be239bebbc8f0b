import { describe, expect, it } from 'vitest';
import { type EffectiveRetention, guardRetention } from './guard-retention';

const makeRetention = (newest: number, daily = 0) => ({ newest, hourly: 0, daily, weekly: 0, monthly: 0 });
const before: EffectiveRetention = { generation: 1, edit: '60', retention: makeRetention(60), isHeld: false };

describe('guardRetention', () => {
  it('applies a lower retention immediately when a user sets it', () => {
    expect(guardRetention(null, { generation: 1, edit: null, retention: makeRetention(7) })).toMatchObject({
      retention: makeRetention(7),
      isHeld: false,
    });
    expect(guardRetention(before, { generation: 1, edit: '3', retention: makeRetention(3) })).toMatchObject({
      retention: makeRetention(3),
      isHeld: false,
    });
  });

  it('defers a lower retention from restored data until a user sets the policy, even across restarts', () => {
    const deferred = guardRetention(before, { generation: 2, edit: null, retention: makeRetention(7, 2) });
    expect(deferred).toEqual({ generation: 2, edit: null, retention: makeRetention(60, 2), isHeld: true });
    expect(guardRetention(deferred, { generation: 2, edit: null, retention: makeRetention(7, 2) })).toEqual(deferred);
    expect(guardRetention(deferred, { generation: 2, edit: 'new', retention: makeRetention(7, 2) })).toMatchObject({
      retention: makeRetention(7, 2),
      isHeld: false,
    });
  });

  it('stops deferring after an undo restores the previous policy', () => {
    const deferred = guardRetention(before, { generation: 2, edit: null, retention: makeRetention(7) });
    expect(guardRetention(deferred, { generation: 3, edit: '60', retention: makeRetention(60) })).toEqual({
      ...before,
      generation: 3,
    });
  });
});
