import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createUploadedPackageStore } from './store';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.26.58' });
});
afterAll(() => server?.stop());

it('keeps the latest uploaded package, and removes it only if the version matches', async () => {
  const store = createUploadedPackageStore(server.client);
  const uploadedPackage = (version: string) => ({
    v: 1 as const,
    version,
    sha256: 'ab',
    sizeBytes: 1,
    addedAtMs: 1,
    addedBy: 'ada',
  });
  await store.put(uploadedPackage('1.0.0'));
  await store.put(uploadedPackage('1.1.0'));
  await store.remove('1.0.0');
  expect((await store.get())?.version).toBe('1.1.0');
  await store.remove('1.1.0');
  expect(await store.get()).toBeNull();
});
