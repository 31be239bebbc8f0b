import { describe, expect, it } from 'vitest';
import { createStopper } from './stopper';

describe('createStopper', () => {
  it('calls each listener once, including a listener that is set after the abort', () => {
    const stopper = createStopper();
    const calls: string[] = [];
    stopper.onAbort(() => void calls.push('early'));
    const first = new Error('first');
    const second = new Error('second');
    stopper.abort(first);
    stopper.abort(second);
    stopper.onAbort(() => void calls.push('late'));
    expect(calls).toEqual(['early', 'late']);
    expect(stopper.reason()).toBe(first);
  });

  it('has a signal with the same reason, whether it is created before or after the abort', () => {
    const before = createStopper();
    const after = createStopper();
    const reason = new Error('enough');
    const early = before.signal();
    before.abort(reason);
    after.abort(reason);
    expect([early.reason, after.signal().reason]).toEqual([reason, reason]);
  });
});
