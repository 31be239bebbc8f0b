import { randomUUID } from 'node:crypto';
import { startFakeHost } from '@quorate/host/testing/fake-host';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { expect, it, onTestFinished, vi } from 'vitest';
import { watchStorageMemory } from './storage-memory';
import { linkInMemory } from './testing/link-in-memory';

it('reports the memory of Ceph, and keeps the last value while the host service fails', async () => {
  const host = await startFakeHost('n1');
  onTestFinished(host.close);
  const { context, close } = linkInMemory();
  onTestFinished(close);
  const getFacts = await watchStorageMemory({ ...context, clock: createAcceleratedClock(500) }, host.dir);
  // A reported 0 would replace the reservation that the replicas have recorded.
  expect(getFacts()).toEqual({});

  const membership = { fsid: randomUUID(), address: '10.0.0.1', hasMonitor: true, osds: [], reservedMemoryBytes: 7 };
  host.handlers.readCephMembership = async () => ({ membership });
  await expect.poll(getFacts).toEqual({ storageMemoryBytes: 7 });

  const fail = vi.fn(() => Promise.reject(new Error('failed')));
  host.handlers.readCephMembership = fail;
  await expect.poll(() => fail.mock.calls.length).toBeGreaterThan(1);
  expect(getFacts()).toEqual({ storageMemoryBytes: 7 });

  host.handlers.readCephMembership = async () => ({ membership: null });
  await expect.poll(getFacts).toEqual({ storageMemoryBytes: 0 });
});
