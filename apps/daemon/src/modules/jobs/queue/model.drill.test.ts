/** Runs the randomized queue test in ../testing/queue-model.ts with a new seed each time. */

import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runQueueModel } from '../testing/queue-model';

const SEED = Math.floor(Math.random() * 1e9);

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.42.16' });
});
afterAll(() => server?.stop());

it(`the queue keeps its invariants under random operations and faults, seed ${SEED}`, {
  timeout: 240_000,
}, async () => {
  await expect(runQueueModel(server, { seed: SEED, externalWorkers: 20 })).resolves.toBeUndefined();
});
