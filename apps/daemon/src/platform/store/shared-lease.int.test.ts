import { HOUR_MS } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createSharedLease } from './records';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.61' });
});
afterAll(() => server?.stop());

describe('createSharedLease', () => {
  it('reuses one lease for an hour, adds that hour to its TTL, and then grants a new lease', async () => {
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

  it('grants a new lease after `invalidate`, and when the first caller aborts', async () => {
    const shared = createSharedLease(server.client, 7_200);
    const first = await shared.now({});
    shared.invalidate();
    expect(await shared.now({})).not.toBe(first);
    shared.invalidate();
    const abortedSignal = AbortSignal.abort();
    const [aborted, waiting] = await Promise.allSettled([shared.now({ signal: abortedSignal }), shared.now({})]);
    expect([aborted.status, waiting.status]).toEqual(['rejected', 'fulfilled']);
  });
});
