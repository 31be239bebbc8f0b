import { describe, expect, it } from 'vitest';
import { createMutex } from './mutex';

const { signal } = new AbortController();

describe('createMutex', () => {
  it('runs tasks in order without overlap, and continues after a failure', async () => {
    const runExclusive = createMutex();
    const events: string[] = [];
    const step =
      (name: string, fails = false) =>
      async () => {
        events.push(`${name} begins`);
        await new Promise((resolve) => setImmediate(resolve));
        events.push(`${name} ends`);
        if (fails) throw new Error(name);
        return name;
      };
    const results = await Promise.allSettled([
      runExclusive(step('a'), signal),
      runExclusive(step('b', true), signal),
      runExclusive(step('c'), signal),
    ]);
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(events).toEqual(['a begins', 'a ends', 'b begins', 'b ends', 'c begins', 'c ends']);
  });

  it('does not start a task whose signal aborted while it was queued', async () => {
    const runExclusive = createMutex();
    const stopping = new AbortController();
    let ran = false;
    const first = runExclusive(async () => stopping.abort(new Error('enough')), signal);
    const second = runExclusive(async () => {
      ran = true;
    }, stopping.signal);
    await first;
    await expect(second).rejects.toThrow('enough');
    expect(ran).toBe(false);
  });
});
