import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createGivenProgramStore } from './store';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.26.58' });
});
afterAll(() => server?.stop());

it('the program that was given last is the one, and only that goes when it is done with', async () => {
  const store = createGivenProgramStore(server.client);
  const program = (version: string) => ({
    v: 1 as const,
    version,
    sha256: 'ab',
    sizeBytes: 1,
    addedAtMs: 1,
    addedBy: 'ada',
  });
  await store.put(program('1.0.0'));
  await store.put(program('1.1.0'));
  await store.remove('1.0.0');
  expect((await store.get())?.version).toBe('1.1.0');
  await store.remove('1.1.0');
  expect(await store.get()).toBeNull();
});
