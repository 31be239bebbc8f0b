import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it } from 'vitest';
import { readOnChange } from './read-on-change';

const NEVER = new AbortController().signal;
/** Creates a fake change source that the test can make emit or fail. */
const createSource = () => {
  let wake: (action: 'tell' | 'fail') => void = () => undefined;
  const state = { isSubscribed: false };
  async function* items(): AsyncGenerator<void> {
    for (;;) {
      state.isSubscribed = true;
      const action = await new Promise<'tell' | 'fail'>((resolve) => {
        wake = resolve;
      });
      if (action === 'fail') throw new Error('compacted');
      yield;
    }
  }
  return { items, emit: () => wake('tell'), fail: () => wake('fail'), state };
};

describe('readOnChange', () => {
  it('reads immediately and after each change, and ends after the last value', async () => {
    const { items, emit, state } = createSource();
    let now = 0;
    const seen: number[] = [];
    const reads = readOnChange(
      { clock: systemClock, subscribe: async () => [items()], read: async () => ({ value: now, isLast: now === 3 }) },
      NEVER,
    );
    for await (const value of reads) {
      seen.push(value);
      now += 1;
      await expect.poll(() => state.isSubscribed).toBe(true);
      emit();
    }
    expect(seen).toEqual([0, 1, 2, 3]);
  });

  it('subscribes again when a source fails', async () => {
    const { items, fail, state } = createSource();
    let subscriptions = 0;
    const subscribe = async () => {
      subscriptions += 1;
      return [items()];
    };
    for await (const value of readOnChange(
      { clock: systemClock, subscribe, read: async () => ({ value: subscriptions, isLast: subscriptions === 3 }) },
      NEVER,
    )) {
      expect(value).toBeLessThanOrEqual(3);
      await expect.poll(() => state.isSubscribed).toBe(true);
      fail();
    }
    expect(subscriptions).toBe(3);
  });

  it('polls for changes that no source reports', async () => {
    let reads = 0;
    const read = async () => {
      reads += 1;
      return { value: reads, isLast: reads === 2 };
    };
    for await (const _ of readOnChange({ clock: systemClock, subscribe: async () => [], read }, NEVER));
    expect(reads).toBe(2);
  });

  it('aborts its sources when the consumer stops or the signal aborts', async () => {
    const signals: AbortSignal[] = [];
    const subscribe = async (signal: AbortSignal) => {
      signals.push(signal);
      return [];
    };
    const options = { clock: systemClock, subscribe, read: async () => ({ value: 1, isLast: false }) };
    for await (const _ of readOnChange(options, NEVER)) break;
    expect(signals[0]?.aborted).toBe(true);
    const abort = new AbortController();
    for await (const _ of readOnChange(options, abort.signal)) abort.abort();
    expect(signals).toHaveLength(2);
    expect(signals[1]?.aborted).toBe(true);
  });

  it('propagates an error from a read', async () => {
    const read = async () => {
      throw new Error('no such job');
    };
    await expect(readOnChange({ clock: systemClock, subscribe: async () => [], read }, NEVER).next()).rejects.toThrow(
      'no such job',
    );
  });
});
