// @module-tag extended
// Tests who gets an allowed address, through the API of a replica that is also a node. The tests run in order.

import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { VmMovePlanSchema } from '@quorate/core/api/vm-move';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';
import { createManifestClient, toDocument } from './testing/manifest-client';
import { createMemberToken, createRouteClient, SMALL_VM, seedBridge } from './testing/project-fixture';

const ADDRESS = '127.0.201.221';
const FLOATING = ['10.92.0.3-10.92.0.4'];
let replica: LocalReplica;
let token: string;
const { query, getVm, mutate, expectChangeApplied, expectJobSucceeds, waitForReadyNodes } = createApiHelpers(
  () => replica,
);
const { call } = createRouteClient(ADDRESS);
const create = (name: string, nic: object = {}) =>
  expectJobSucceeds('vms.create', toCreateInput(name, { ...SMALL_VM, nics: [{ network: 'default', ...nic }] }));
const getNic = async (name: string) => (await getVm(name)).status.nics[0];
/** Changes the first NIC of a VM in the project `shop` as a developer, and returns the error code or `OK`. */
const setNic = async (name: string, changes: object) =>
  (await call({ token, procedure: 'vms.update', input: { name, setNic: { slot: 0, ...changes } } })).code;

describe.runIf(installedQemu)('allowed addresses', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica(ADDRESS, 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' } });
    await waitForReadyNodes(1);
    await seedBridge(replica);
    await mutate('projects.create', toCreateInput('shop', { bridges: ['lan'], budgets: { networkEntries: 30 } }));
    token = await createMemberToken(replica, 'developer', { shop: 'developer' });
  }, 120_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
  });

  it('are given to no other VM and to no load balancer', async () => {
    await create('a.shop', { allowedAddresses: FLOATING });
    await create('b.shop');
    await mutate('loadBalancers.create', toCreateInput('front.shop', { selector: 'app=web', port: 80 }));
    expect(await getNic('a.shop')).toMatchObject({ address: '10.92.0.5', allowedAddresses: FLOATING });
    expect(await setNic('b', { address: '10.92.0.4' })).toBe('IN_USE');
    for (const [address, code] of [
      ['10.92.0.1', 'INVALID_INPUT'],
      ['10.92.0.5', 'IN_USE'],
      ['10.92.0.7', 'IN_USE'],
      ['10.92.1.0/27', 'QUOTA_EXCEEDED'],
    ])
      expect(await setNic('b', { allowedAddresses: [address] }), address).toBe(code);
  });

  it('go to only one of two concurrent requests', async () => {
    for (const address of ['10.92.2.1', '10.92.2.2', '10.92.2.3']) {
      const allowedAddresses = [...FLOATING, address];
      const codes = await Promise.all([setNic('a', { allowedAddresses }), setNic('b', { address })]);
      expect(codes.sort()).toEqual(['IN_USE', 'OK']);
    }
    await expectChangeApplied('vms.update', { name: 'a.shop', setNic: { slot: 0, allowedAddresses: FLOATING } });
  });

  it('are kept by copies, which are isolated, but only within the project', async () => {
    await expectJobSucceeds('vms.clone', { name: 'a.shop', as: 'clone.shop' });
    const backup = await expectJobSucceeds('vmBackups.create', { vm: 'a.shop', node: 'n1', verify: false });
    const { id } = z.object({ id: z.string() }).parse(backup);
    await expectJobSucceeds('vmBackups.restore', { id, as: 'restored.shop' });
    for (const name of ['clone.shop', 'restored.shop'])
      expect((await getVm(name)).spec).toMatchObject({ isolated: true, nics: [{ allowedAddresses: FLOATING }] });
    await expectJobSucceeds('vmBackups.restore', { id, as: 'other.default' });
    expect(await getNic('other')).not.toHaveProperty('allowedAddresses');
  });

  it("on a bridge must be in the network's range for a developer, and never belong to two projects", async () => {
    const taken = { slot: 0, network: 'lan', allowedAddresses: ['192.0.2.20'] };
    await expectChangeApplied('vms.update', { name: 'other', setNic: taken });
    for (const [address, code] of [
      ['192.0.2.20', 'IN_USE'],
      ['192.0.2.19-192.0.2.21', 'FORBIDDEN'],
      ['0.0.0.0/0', 'FORBIDDEN'],
      ['192.0.2.19', 'OK'],
    ])
      expect(await setNic('b', { network: 'lan', allowedAddresses: [address] }), address).toBe(code);
    const granted = ['192.0.2.19', '192.0.2.99'];
    await expectChangeApplied('vms.update', { name: 'b.shop', setNic: { slot: 0, allowedAddresses: granted } });
    expect(await setNic('b', { allowedAddresses: [...granted, '192.0.2.18'] })).toBe('OK');
    expect(await setNic('a', { network: 'lan', allowedAddresses: granted })).toBe('FORBIDDEN');

    expect(await setNic('a', { network: 'lan', allowedAddresses: ['192.0.2.19'] })).toBe('OK');
    const { notes } = await query(VmMovePlanSchema, 'vms.planMove', { name: 'b.shop', toProject: 'default' });
    expect(notes.filter((note) => note.includes('loses'))).toEqual([expect.stringContaining('192.0.2.19')]);
  });

  it('are checked, shared and removed by manifests', async () => {
    const admin = await createManifestClient(replica, { name: 'admin', role: 'admin' });
    const vm = (name: string, nic: object = {}) =>
      toDocument('VM', name, { ...SMALL_VM, nics: [{ network: 'default', ...nic }] });
    const shared = { allowedAddresses: ['10.92.0.4'] };
    const invalid = [vm('x', shared), vm('y', { address: '10.92.0.4' }), vm('z', { allowedAddresses: ['10.92.0.2'] })];
    expect(await admin.listProblems(invalid)).toEqual([
      '0 spec.nics.0.allowedAddresses IN_USE',
      '1 spec.nics.0.address IN_USE',
      '2 spec.nics.0.allowedAddresses INVALID_INPUT',
    ]);
    // The first VM would get the address if it were created first.
    const documents = [vm('automatic'), vm('x', shared), vm('y', shared)];
    await admin.apply(documents);
    expect(await admin.apply(documents)).toEqual([]);
    expect(await admin.apply([vm('x')])).toEqual(['update VM x']);
    expect(await getNic('x')).not.toHaveProperty('allowedAddresses');
  });
});
