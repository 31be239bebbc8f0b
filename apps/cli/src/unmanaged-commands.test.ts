/** Tests `quorate vm unmanaged` against an API with one unmanaged VM. */

import type { UnmanagedVm } from '@quorate/core/api/unmanaged-vms';
import type { SomeServices } from '@quorate/daemon/api/testing/with-middleware';
import { expect, it } from 'vitest';
import { useStubReplica } from './testing/stub-replica';

const replica = useStubReplica();

const ID = '0b5e7c1a-3d2f-4a6b-8c9d-1e2f3a4b5c6d';
const VM: UnmanagedVm = {
  ...{ id: ID, node: 'n1', reason: 'unsigned', name: 'stray', state: 'running' },
  ...{ cpus: 1, memoryBytes: 2 ** 28, volumes: [], nics: [] },
};

const connect = async () => {
  const requests: object[] = [];
  const vms: SomeServices['vms'] = {
    listUnmanaged: async () => ({ items: [VM] }),
    adoptUnmanaged: async (input) => {
      requests.push(input);
      return { name: 'db.shop', node: 'n1', generation: 1, jobId: null };
    },
    discardUnmanaged: async (input) => {
      requests.push(input);
      return { node: 'n1', id: ID };
    },
  };
  replica.services = { vms };
  const quorate = (line: string) => replica.run(`vm ${line}`);
  return { quorate, requests };
};

it('lists an unmanaged VM and explains the reason', async () => {
  const { quorate } = await connect();
  expect((await quorate('list --unmanaged')).out).toMatch(
    /stray +running +unsigned.*unsigned: The node has no signed record/s,
  );
});

it('adopts a VM with a name, labels and networks', async () => {
  const { quorate, requests } = await connect();
  const options = '--to-project shop --name db --label tier=db --nic 0=default --no-wait';
  expect(await quorate(`unmanaged adopt n1 ${ID} ${options}`)).toMatchObject({ status: 0 });
  expect(requests).toMatchObject([
    { node: 'n1', id: ID, toProject: 'shop', newName: 'db', labels: { tier: 'db' }, nics: [{ slot: 0 }] },
  ]);
});

it('discards a VM only after a confirmation', async () => {
  const { quorate, requests } = await connect();
  expect((await quorate(`unmanaged discard n1 ${ID}`)).err).toContain('CONFIRMATION_REQUIRED');
  expect((await quorate(`unmanaged discard n1 ${ID} --yes`)).out).toContain('Its volumes were not deleted');
  expect(requests).toEqual([{ node: 'n1', id: ID, confirm: ID }]);
});
