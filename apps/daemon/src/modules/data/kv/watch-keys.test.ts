import { once } from 'node:events';
import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it } from 'vitest';
import { createWatchKeys } from './watch-keys';

const createWatch = (value: string, maxAgeMs: () => number, revision = async () => 7n) =>
  createWatchKeys({
    store: {
      all: async () => ({ entries: [{ key: 'a', value, version: 1, updatedAt: '', updatedBy: '' }], revision: 7n }),
      revision,
      changes: async function* (_options, signal) {
        if (!signal.aborted) await once(signal, 'abort');
        yield* [];
      },
    },
    historyId: async () => 2,
    hasQuorum: () => true,
    maxAgeMs,
    clock: { sleep: (_ms, signal) => systemClock.sleep(1, signal) },
  });

describe('createWatchKeys', () => {
  it('sends a reset to a reader from another history, and fails when etcd stops confirming reads despite an apparent quorum', async () => {
    let ageMs = 0;
    const stream = createWatch(
      '',
      () => ageMs,
      async () => (ageMs === 0 ? 7n : Promise.reject(new Error('etcd does not confirm the read'))),
    )({ lastEventId: '1-7' }, new AbortController().signal);
    expect((await stream.next()).value).toMatchObject({ id: '2-7', message: { kind: 'reset' } });
    ageMs = 9_000;
    await expect(stream.next()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('rejects a watch while other watches hold too much memory, and accepts it after one closes', async () => {
    const watch = createWatch('x'.repeat(30 * 1024 * 1024), () => 0);
    const first = new AbortController();
    const others = new AbortController();
    for (const { signal } of [first, others]) await watch({}, signal).next();
    await expect(watch({}, others.signal).next()).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    first.abort();
    expect((await watch({}, others.signal).next()).done).toBe(false);
    others.abort();
  });
});
