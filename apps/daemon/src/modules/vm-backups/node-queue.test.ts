import { untilAborted } from '@quorate/kit/abort';
import { expect, it } from 'vitest';
import { createNodeQueue } from './node-queue';

it('runs one task at a time on each node, and lets a canceled job leave the queue', async () => {
  const queue = createNodeQueue('backup');
  const run = { progress: () => undefined, signal: new AbortController().signal };
  const finishFirst = new AbortController();
  const cancel = new AbortController();
  const started: string[] = [];
  const first = queue({ node: 'n1', project: 'shop' }, run, () => untilAborted(finishFirst.signal));
  const canceled = queue({ node: 'n1', project: 'shop' }, { ...run, signal: cancel.signal }, async () =>
    started.push('canceled'),
  );
  const waiting = queue({ node: 'n1', project: 'shop' }, run, async () => started.push('same node'));
  await queue({ node: 'n2', project: 'shop' }, run, async () => started.push('other node'));
  cancel.abort(new Error('canceled'));
  await expect(canceled).rejects.toThrow('canceled');
  expect(started).toEqual(['other node']);
  finishFirst.abort();
  await Promise.all([first, waiting]);
  expect(started).toEqual(['other node', 'same node']);
});
