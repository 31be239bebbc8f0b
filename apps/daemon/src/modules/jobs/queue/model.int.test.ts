/**
 * Runs the randomized queue test in ../testing/queue-model.ts with a fixed seed. model.drill.test.ts uses random seeds.
 */

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runQueueModel } from '../testing/queue-model';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.15' });
});
afterAll(() => server?.stop());

it('the queue keeps its invariants under random operations and faults', { timeout: 120_000 }, async () => {
  await expect(runQueueModel(server, { seed: 1, externalWorkers: 4 })).resolves.toBeUndefined();
});
