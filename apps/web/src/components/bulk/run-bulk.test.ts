import { expect, it } from 'vitest';
import { runBulk } from './run-bulk';

const items = Array.from({ length: 20 }, (_, at) => at);

it('does it to each once, a few at a time, and goes on after a failure', async () => {
  const told = new Map<number, boolean>();
  let open = 0;
  let most = 0;
  const run = async (item: number) => {
    open += 1;
    most = Math.max(most, open);
    await Promise.resolve();
    open -= 1;
    if (item === 3) throw new Error('no');
  };
  await runBulk(items, {
    run,
    onEach: (item, failure) => told.set(item, failure === null),
    signal: new AbortController().signal,
  });
  expect([told.size, most, items.filter((item) => !told.get(item))]).toEqual([20, 4, [3]]);
});

it('begins none after it was stopped, and tells of those under way', async () => {
  const stop = new AbortController();
  const told: number[] = [];
  const onEach = (item: number) => {
    told.push(item);
    stop.abort();
  };
  await runBulk(items, { run: async () => undefined, onEach, signal: stop.signal });
  expect(told).toEqual([0, 1, 2, 3]);
});
