import { describe, expect, it } from 'vitest';
import { guardRetention, type InForce } from './guard-retention';

const keeps = (newest: number, daily = 0) => ({ newest, hourly: 0, daily, weekly: 0, monthly: 0 });
const before: InForce = { generation: 1, edit: '60', retention: keeps(60), isHeld: false };

describe('a policy that keeps less than the one before', () => {
  it('holds at once when somebody has set it', () => {
    expect(guardRetention(null, { generation: 1, edit: null, retention: keeps(7) })).toMatchObject({
      retention: keeps(7),
      isHeld: false,
    });
    expect(guardRetention(before, { generation: 1, edit: '3', retention: keeps(3) })).toMatchObject({
      retention: keeps(3),
      isHeld: false,
    });
  });

  it('that came back with restored data waits until somebody sets one in them, also over restarts', () => {
    const held = guardRetention(before, { generation: 2, edit: null, retention: keeps(7, 2) });
    expect(held).toEqual({ generation: 2, edit: null, retention: keeps(60, 2), isHeld: true });
    expect(guardRetention(held, { generation: 2, edit: null, retention: keeps(7, 2) })).toEqual(held);
    expect(guardRetention(held, { generation: 2, edit: 'new', retention: keeps(7, 2) })).toMatchObject({
      retention: keeps(7, 2),
      isHeld: false,
    });
  });

  it('is no matter once an undo has brought back the one before', () => {
    const held = guardRetention(before, { generation: 2, edit: null, retention: keeps(7) });
    expect(guardRetention(held, { generation: 3, edit: '60', retention: keeps(60) })).toEqual({
      ...before,
      generation: 3,
    });
  });
});
