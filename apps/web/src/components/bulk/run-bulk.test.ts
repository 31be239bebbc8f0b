import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { runBulk } from './run-bulk';

const items = Array.from({ length: 20 }, (_, index) => index);

it('runs each item once with limited concurrency and continues after a failure', async () => {
  const results = new Map<number, boolean>();
  let active = 0;
  let maxActive = 0;
  const run = async (item: number) => {
    active += 1;
    maxActive = Math.max(maxActive, active);
    await setImmediate();
    active -= 1;
    if (item === 3) throw new Error('no');
  };
  await runBulk(items, {
    run,
    onEach: (item, failure) => results.set(item, failure === null),
    signal: new AbortController().signal,
  });
  expect([results.size, maxActive, items.filter((item) => !results.get(item))]).toEqual([20, 4, [3]]);
});

it('starts no more items after an abort and reports the items in progress', async () => {
  const stop = new AbortController();
  const results: number[] = [];
  const onEach = (item: number) => {
    results.push(item);
    stop.abort();
  };
  await runBulk(items, { run: () => setImmediate(), onEach, signal: stop.signal });
  expect(results).toEqual([0, 1, 2, 3]);
});
