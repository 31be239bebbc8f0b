// Tests which key a node gets, with stubbed hosts. The scenarios in sim/src/scenarios/storage.sim.ts test revocations.
import { afterEach, expect, it, vi } from 'vitest';
import * as storage from './deps';
import { createHostKeys } from './keys';
import type { CephObserver } from './observe';

const { signal } = new AbortController();
const place = { name: 'replicated', type: 'rbd', path: 'vms' } as const;
const OWN = { user: expect.stringMatching(/^quorate\.n1\./), secret: 'key' };

const setUp = () => {
  const node = { id: 'a', name: 'n1', publicKeyPem: 'first' as string | null, facts: { agentId: 'first' } };
  const reading = { ceph: { fsid: 'managed', source: 'n1' } as object | null, isAbsent: false };
  vi.spyOn(storage, 'readRecord').mockResolvedValue({ value: { fsid: 'managed', hosts: ['n1'] } } as never);
  const deps = {
    calls: () => ({ call: async () => ({ secret: 'key' }) }),
    resources: { of: () => ({ read: async () => ({ get: () => ({ value: node }) }) }) },
  } as unknown as storage.StorageDeps;
  const observer = { getLast: () => reading, readRecent: async () => reading } as unknown as CephObserver;
  const keys = createHostKeys(deps, observer);
  const read = (ceph = {}) =>
    keys.read(
      { pool: { place, ceph: { fsid: 'managed', monitors: [], user: 'quorate', ...ceph } }, node: 'n1' },
      signal,
    );
  return { node, read, reading };
};
afterEach(() => void vi.restoreAllMocks());

it('leaves an external pool with its stored key', async () => {
  expect(await setUp().read({ fsid: 'external' })).toBeNull();
});

it('gives a new host no key while Ceph is unreachable, and serves a known key without Ceph', async () => {
  const { read, reading } = setUp();
  const { ceph } = reading;
  reading.ceph = null;
  await expect(read()).rejects.toMatchObject({ code: 'STORAGE_UNAVAILABLE' });
  reading.ceph = ceph;
  expect(await read()).toEqual(OWN);
  reading.ceph = null;
  expect(await read()).toEqual(OWN);
});

it('gives the new host of a name another user, which a node cannot cause with its reports', async () => {
  const { node, read } = setUp();
  const first = await read();
  node.facts.agentId = 'second';
  expect(await read()).toEqual(first);
  node.publicKeyPem = 'second';
  expect(await read()).not.toEqual(first);
  node.publicKeyPem = null;
  const replica = await read();
  node.facts.agentId = 'third';
  expect(await read()).not.toEqual(replica);
});
