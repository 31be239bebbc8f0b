import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createNodeQueryCache } from './query-cache';

const setUp = () => {
  const connected = ['a', 'b'];
  const silent = new Set<string>();
  const failQueries: (() => void)[] = [];
  const query = vi.fn((node: string) =>
    silent.has(node)
      ? new Promise<string>((_, reject) => failQueries.push(() => reject(new Error('timeout'))))
      : Promise.resolve(`answer of ${node}`),
  );
  const links = { connectedNodes: () => connected, statusTimeoutMs: () => 5_000 };
  const clock = { monotonic: () => Date.now() };
  const read = createNodeQueryCache({ clock, links, signal: new AbortController().signal }, query);
  /** Returns the nodes that have an answer, or "waiting" if the call has not returned after `withinMs`. */
  const readWithin = (withinMs: number) =>
    Promise.race([
      read(5_000).then((answers) => [...answers.keys()]),
      vi.advanceTimersByTimeAsync(withinMs).then(() => 'waiting'),
    ]);
  return { connected, silent, failQueries, query, read, readWithin };
};

describe('createNodeQueryCache', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it('queries each node once until its answer is too old', async () => {
    const { query, read } = setUp();
    await Promise.all([read(5_000), read(5_000)]);
    expect((await read(5_000)).get('b')).toBe('answer of b');
    expect(query).toHaveBeenCalledTimes(2);
    vi.advanceTimersByTime(5_000);
    await read(5_000);
    expect(query).toHaveBeenCalledTimes(4);
  });

  it('waits for a silent node only once', async () => {
    const { silent, failQueries, readWithin } = setUp();
    silent.add('b');
    expect(await readWithin(1_001)).toEqual(['a']);
    expect(await readWithin(1)).toEqual(['a']);
    for (const fail of failQueries) fail();
    await vi.advanceTimersByTimeAsync(5_000);
    expect(await readWithin(2)).toEqual(['a']);
    expect(failQueries).toHaveLength(2);
  });

  it('forgets the answer of a node that has disconnected', async () => {
    const { connected, read } = setUp();
    await read(5_000);
    connected.pop();
    expect([...(await read(5_000)).keys()]).toEqual(['a']);
  });
});
