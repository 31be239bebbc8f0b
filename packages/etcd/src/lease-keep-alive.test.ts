import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createLeaseKeepAlive } from './lease-keep-alive';
import type { Transport } from './transport';

/** Creates the method on a transport that responds with the lease ID as the TTL. */
const setUp = () => {
  const streams: PassThrough[] = [];
  const stream = () => {
    const messages = new PassThrough({ objectMode: true });
    streams.push(messages);
    return {
      messages,
      send: ({ ID }: { ID: bigint }) => messages.write({ TTL: ID }),
      cancel: () => messages.destroy(),
    };
  };
  return { streams, keepAlive: createLeaseKeepAlive({ stream: stream as unknown as Transport['stream'] }) };
};

describe('createLeaseKeepAlive', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
  afterEach(() => void vi.useRealTimers());

  it('reuses one stream for consecutive renewals, and closes the stream when it is idle', async () => {
    const { keepAlive, streams } = setUp();
    expect([await keepAlive(1n), await keepAlive(2n)]).toEqual([{ ttlSeconds: 1 }, { ttlSeconds: 2 }]);
    expect(streams.map(({ destroyed }) => destroyed)).toEqual([false]);
    vi.runAllTimers();
    expect(streams.map(({ destroyed }) => destroyed)).toEqual([true]);
  });

  it('does not reuse a stream that has ended while it was idle', async () => {
    const { keepAlive, streams } = setUp();
    await keepAlive(1n);
    streams[0]?.end();
    await new Promise(setImmediate);
    expect(await keepAlive(2n)).toEqual({ ttlSeconds: 2 });
  });
});
