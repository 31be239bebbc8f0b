import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createSharedLease } from './records';

const HOUR_MS = 3_600_000;
let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.42.61' });
});
afterAll(() => server?.stop());

describe('a shared lease', () => {
  it('is granted once for an hour and lives that hour longer; then there is another', async () => {
    let nowMs = 5_000;
    const shared = createSharedLease(server.client, 7_200, { monotonic: () => nowMs });
    const [first, second] = await Promise.all([shared.now({}), shared.now({})]);
    expect(second).toBe(first);
    expect((await server.client.leaseKeepAliveOnce(first)).ttlSeconds).toBe(3 * 3_600);
    nowMs += HOUR_MS - 1;
    expect(await shared.now({})).toBe(first);
    nowMs += 1;
    expect(await shared.now({})).not.toBe(first);
  });

  it('is asked for anew after a write with it has failed, and when whoever asked first gave up', async () => {
    const shared = createSharedLease(server.client, 7_200);
    const first = await shared.now({});
    shared.forget();
    expect(await shared.now({})).not.toBe(first);
    shared.forget();
    const gone = AbortSignal.abort();
    const [given, waited] = await Promise.allSettled([shared.now({ signal: gone }), shared.now({})]);
    expect([given.status, waited.status]).toEqual(['rejected', 'fulfilled']);
  });
});
