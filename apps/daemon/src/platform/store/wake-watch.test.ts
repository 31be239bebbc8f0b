import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import { watchForWakeUps } from './wake-watch';

it('wakes once for a compaction and keeps watching, but passes other errors on', async () => {
  const batch = { revision: 7n, events: [] };
  const errors = [new AppError('TIMEOUT', { message: 'compacted', data: { etcd: 'compacted' } }), new Error('closed')];
  async function* watch() {
    yield batch;
    throw errors.shift();
  }
  const items: unknown[] = [];
  const follow = async (): Promise<void> => {
    for await (const item of watchForWakeUps({ watch }, { prefix: 'a', signal: new AbortController().signal }))
      items.push(item);
  };
  await expect(follow()).rejects.toThrow('closed');
  expect(items).toEqual([batch, null, batch]);
});
