import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it } from 'vitest';
import { lookAgain } from './look-again';

const NEVER = new AbortController().signal;
/** A source that tells when it is told to, and fails when it is told to. */
const source = () => {
  let wake: (how: 'tell' | 'fail') => void = () => undefined;
  const waits = { isHeard: false };
  async function* items(): AsyncGenerator<void> {
    for (;;) {
      waits.isHeard = true;
      const how = await new Promise<'tell' | 'fail'>((resolve) => {
        wake = resolve;
      });
      if (how === 'fail') throw new Error('compacted');
      yield;
    }
  }
  return { items, tell: () => wake('tell'), fail: () => wake('fail'), waits };
};

describe('looking again', () => {
  it('looks at once, when a source tells, and ends with the last look', async () => {
    const { items, tell, waits } = source();
    let now = 0;
    const seen: number[] = [];
    const looks = lookAgain(
      { clock: systemClock, hear: async () => [items()], look: async () => ({ value: now, isLast: now === 3 }) },
      NEVER,
    );
    for await (const value of looks) {
      seen.push(value);
      now += 1;
      await expect.poll(() => waits.isHeard).toBe(true);
      tell();
    }
    expect(seen).toEqual([0, 1, 2, 3]);
  });

  it('hears anew when a source fails', async () => {
    const { items, fail, waits } = source();
    let heard = 0;
    const hear = async () => {
      heard += 1;
      return [items()];
    };
    for await (const value of lookAgain(
      { clock: systemClock, hear, look: async () => ({ value: heard, isLast: heard === 3 }) },
      NEVER,
    )) {
      expect(value).toBeLessThanOrEqual(3);
      await expect.poll(() => waits.isHeard).toBe(true);
      fail();
    }
    expect(heard).toBe(3);
  });

  it('sees late what no source tells of', async () => {
    let looks = 0;
    const look = async () => {
      looks += 1;
      return { value: looks, isLast: looks === 2 };
    };
    for await (const _ of lookAgain({ clock: systemClock, hear: async () => [], look }, NEVER));
    expect(looks).toBe(2);
  });

  it('ends its sources when the consumer leaves, and with its signal', async () => {
    const signals: AbortSignal[] = [];
    const hear = async (signal: AbortSignal) => {
      signals.push(signal);
      return [];
    };
    const looking = { clock: systemClock, hear, look: async () => ({ value: 1, isLast: false }) };
    for await (const _ of lookAgain(looking, NEVER)) break;
    expect(signals[0]?.aborted).toBe(true);
    const over = new AbortController();
    for await (const _ of lookAgain(looking, over.signal)) over.abort();
    expect(signals).toHaveLength(2);
    expect(signals[1]?.aborted).toBe(true);
  });

  it('throws what a look throws', async () => {
    const look = async () => {
      throw new Error('no such job');
    };
    await expect(lookAgain({ clock: systemClock, hear: async () => [], look }, NEVER).next()).rejects.toThrow(
      'no such job',
    );
  });
});
