/** See testing/queue-model.ts; more seeds are tried by model.drill.test.ts. */

import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runQueueModel } from '../testing/queue-model';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.42.15' });
});
afterAll(() => server?.stop());

it('the queue keeps its promises under random operations and faults', { timeout: 120_000 }, async () => {
  await expect(runQueueModel(server, { seed: 1, outsiders: 4 })).resolves.toBeUndefined();
});
