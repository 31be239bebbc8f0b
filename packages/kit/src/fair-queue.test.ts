import { expect, it } from 'vitest';
import { createFairQueue } from './fair-queue';

const { signal } = new AbortController();

it('serves urgent callers first, and then the owners in turn', async () => {
  const queue = createFairQueue(1);
  const order: string[] = [];
  const run = async (name: string, isUrgent = false) => {
    const release = await queue.acquire(name.charAt(0), { signal, isUrgent });
    order.push(name);
    release();
  };
  await Promise.all([run('a1'), run('a2'), run('a3'), run('a4'), run('b1'), run('b2'), run('c1', true)]);
  expect(order).toEqual(['a1', 'c1', 'a2', 'b1', 'a3', 'b2', 'a4']);
  expect(queue.isFull()).toBe(false);
});

it('gives no slot to a caller that has left', async () => {
  const queue = createFairQueue(1);
  const release = await queue.acquire('a', { signal });
  const leaving = new AbortController();
  const waiting = queue.acquire('b', { signal: leaving.signal });
  leaving.abort(new Error('left'));
  await expect(waiting).rejects.toThrow('left');
  release();
  expect(queue.isFull()).toBe(false);
});
