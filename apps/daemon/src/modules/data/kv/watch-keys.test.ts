import { once } from 'node:events';
import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it } from 'vitest';
import { createWatchKeys } from './watch-keys';

const watchOf = (value: string, maxAgeMs: () => number, revision = async () => 7n) =>
  createWatchKeys({
    store: {
      all: async () => ({ entries: [{ key: 'a', value, version: 1, updatedAt: '', updatedBy: '' }], revision: 7n }),
      revision,
      changes: async function* (_at, signal) {
        if (!signal.aborted) await once(signal, 'abort');
        yield* [];
      },
    },
    historyId: async () => 2,
    hasQuorum: () => true,
    maxAgeMs,
    clock: { sleep: (_ms, signal) => systemClock.sleep(1, signal) },
  });

describe('a watch of keys', () => {
  it('begins anew for a reader of another generation, and ends when nothing is confirmed any more although the other replicas are heard', async () => {
    let ageMs = 0;
    const stream = watchOf(
      '',
      () => ageMs,
      async () => (ageMs === 0 ? 7n : Promise.reject(new Error('etcd does not confirm the read'))),
    )({ lastEventId: '1-7' }, new AbortController().signal);
    expect((await stream.next()).value).toMatchObject({ id: '2-7', message: { kind: 'reset' } });
    ageMs = 9_000;
    await expect(stream.next()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('is refused while others hold too much, and taken again when one of them has gone', async () => {
    const watch = watchOf('x'.repeat(30 * 1024 * 1024), () => 0);
    const first = new AbortController();
    const others = new AbortController();
    for (const { signal } of [first, others]) await watch({}, signal).next();
    await expect(watch({}, others.signal).next()).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    first.abort();
    expect((await watch({}, others.signal).next()).done).toBe(false);
    others.abort();
  });
});
