import { describe, expect, it } from 'vitest';
import { createOneAtATime } from './one-at-a-time';

const { signal } = new AbortController();

describe('one at a time', () => {
  it('runs in order, never two at once, and goes on after a failure', async () => {
    const turn = createOneAtATime();
    const seen: string[] = [];
    const step =
      (name: string, fails = false) =>
      async () => {
        seen.push(`${name} begins`);
        await new Promise((resolve) => setImmediate(resolve));
        seen.push(`${name} ends`);
        if (fails) throw new Error(name);
        return name;
      };
    const all = await Promise.allSettled([
      turn(step('a'), signal),
      turn(step('b', true), signal),
      turn(step('c'), signal),
    ]);
    expect(all.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(seen).toEqual(['a begins', 'a ends', 'b begins', 'b ends', 'c begins', 'c ends']);
  });

  it('does not begin what nobody waits for any more', async () => {
    const turn = createOneAtATime();
    const stopping = new AbortController();
    let ran = false;
    const first = turn(async () => stopping.abort(new Error('enough')), signal);
    const second = turn(async () => {
      ran = true;
    }, stopping.signal);
    await first;
    await expect(second).rejects.toThrow('enough');
    expect(ran).toBe(false);
  });
});
