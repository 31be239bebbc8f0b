import { describe, expect, it } from 'vitest';
import { createStopper } from './stopper';

describe('a stopper', () => {
  it('tells whoever listens once, also who comes late', () => {
    const stopper = createStopper();
    const told: string[] = [];
    stopper.onAbort(() => void told.push('early'));
    const first = new Error('first');
    const second = new Error('second');
    stopper.abort(first);
    stopper.abort(second);
    stopper.onAbort(() => void told.push('late'));
    expect(told).toEqual(['early', 'late']);
    expect(stopper.reason()).toBe(first);
  });

  it('has a signal that says the same, whenever it is asked for', () => {
    const before = createStopper();
    const after = createStopper();
    const reason = new Error('enough');
    const early = before.signal();
    before.abort(reason);
    after.abort(reason);
    expect([early.reason, after.signal().reason]).toEqual([reason, reason]);
  });
});
