import { PassThrough } from 'node:stream';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { expect, it, onTestFinished } from 'vitest';
import { createLinks } from './links';

/** Connects the first of the nodes, and starts to wait. */
const startWaiting = (nodeCount: number, isAlive = true) => {
  const clock = createFakeClock();
  const nodes = Array.from({ length: nodeCount }, (_, index) => `node-${index}`);
  const context = { signal: new AbortController().signal, clock };
  const { links, attach } = createLinks(
    context,
    () => isAlive,
    () => nodes,
  );
  const connect = (node: string): void => {
    const wire = attach(node, new PassThrough());
    onTestFinished(() => wire.close());
  };
  connect('node-0');
  let isSettled = false;
  void links.untilSettled().then(() => {
    isSettled = true;
  });
  return { clock, connectAll: () => nodes.forEach(connect), isSettled: () => clock.settle().then(() => isSettled) };
};

it('does not delay work for a few nodes, or for nodes that are down', async () => {
  expect(await startWaiting(10).isSettled()).toBe(true);
  expect(await startWaiting(50, false).isSettled()).toBe(true);
});

it('delays work until the live nodes have connected', async () => {
  const { clock, connectAll, isSettled } = startWaiting(50);
  await clock.advance(1_000);
  expect(await isSettled()).toBe(false);
  connectAll();
  await clock.advance(250);
  expect(await isSettled()).toBe(true);
});

it('limits the delay if the nodes do not connect', async () => {
  const { clock, isSettled } = startWaiting(50);
  await clock.advance(10_000);
  expect(await isSettled()).toBe(true);
});
