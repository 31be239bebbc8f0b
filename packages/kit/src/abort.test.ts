import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { createLatch, isAbort, isTimeout, raceAbort, untilAborted, withTimeout } from './abort';

describe('withTimeout', () => {
  it('aborts with the reason of the outer signal', () => {
    const outer = new AbortController();
    const signal = withTimeout(outer.signal, 60_000);
    outer.abort(new Error('stopping'));
    expect(signal.reason).toMatchObject({ message: 'stopping' });
  });

  it('aborts with a TimeoutError when the timeout expires', async () => {
    const signal = withTimeout(undefined, 1);
    await untilAborted(signal);
    expect(isTimeout(signal.reason)).toBe(true);
    expect(isAbort(signal.reason)).toBe(false);
  });

  it('shares one listener of the outer signal, and removes it after the last timeout', async () => {
    const outer = new AbortController();
    const countListeners = () => getEventListeners(outer.signal, 'abort').length;
    const expiring = [1, 2].map((ms) => withTimeout(outer.signal, ms));
    expect(countListeners()).toBe(1);
    await Promise.all(expiring.map(untilAborted));
    expect(countListeners()).toBe(0);
    const later = [1, 2].map(() => withTimeout(outer.signal, 60_000));
    outer.abort('stopping');
    expect(later.map(({ reason }) => reason)).toEqual(['stopping', 'stopping']);
  });

  it('is already aborted if the outer signal is already aborted', () => {
    expect(withTimeout(AbortSignal.abort('gone'), 10).reason).toBe('gone');
  });
});

describe('isAbort', () => {
  it('finds an AbortError in the cause chain', () => {
    expect(isAbort(new Error('while reading', { cause: new DOMException('', 'AbortError') }))).toBe(true);
    expect(isAbort(new Error('broken'))).toBe(false);
    expect(isAbort('AbortError')).toBe(false);
  });
});

describe('raceAbort', () => {
  it('returns the result of the promise if it settles first', async () => {
    expect(await raceAbort(Promise.resolve(7), new AbortController().signal)).toBe(7);
  });

  it('rejects with the abort reason if the signal aborts first', async () => {
    const stop = new AbortController();
    const raced = raceAbort(new Promise(() => undefined), stop.signal);
    stop.abort(new Error('stopping'));
    await expect(raced).rejects.toThrow('stopping');
  });
});

describe('createLatch', () => {
  it('resolves all waiters with the first value', async () => {
    const latch = createLatch<string>();
    expect(latch.peek()).toBeNull();
    const early = latch.wait(new AbortController().signal);
    latch.resolve('first');
    latch.resolve('second');
    expect(await early).toBe('first');
    expect(await latch.wait(new AbortController().signal)).toBe('first');
    expect(latch.peek()).toEqual({ value: 'first' });
  });

  it('stops waiting when the signal aborts', async () => {
    await expect(createLatch<string>().wait(AbortSignal.abort(new Error('stopping')))).rejects.toThrow('stopping');
  });
});
