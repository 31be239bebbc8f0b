import type { VmSpec } from '@quorate/core/vms/vm';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as cephTools from './ceph-tools';
import type { CephConnections } from './connections';
import { createRbdFencing } from './fencing';

it("blocklists the previous client of an HA VM only if the node has the VM's lease after it has listed the clients", async () => {
  const volume = { pool: { name: 'ceph', type: 'rbd', path: 'vms' }, name: 'web.raw', format: 'raw' };
  const spec = { id: 'ab', name: 'web', ha: true, disks: [{ volume }], iso: null, seed: null } as unknown as VmSpec;
  const steps: string[] = [];
  const ceph: Partial<cephTools.CephTools> = {
    query: async (_, schema) => schema.parse([]),
    listKeys: async () => {
      steps.push('list');
      return ['ab old-run web.raw 192.0.2.1:0/7'];
    },
    removeKey: async () => steps.push('forget'),
    breakLock: async () => void steps.push('unlock'),
    blocklist: async (address) => void steps.push(`blocklist ${address}`),
  };
  const createTools = vi.spyOn(cephTools, 'createCephTools').mockReturnValue(ceph as cephTools.CephTools);
  onTestFinished(() => createTools.mockRestore());
  const context = { clock: createFakeClock(), logger: silentLogger, searchPath: '', signal: AbortSignal.any([]) };
  const connections: Partial<CephConnections> = { refresh: vi.fn() };
  const { fence } = createRbdFencing(context, connections as CephConnections);

  await expect(fence(spec, () => Promise.reject(new Error('no lease')))).rejects.toThrow('no lease');
  expect(steps.splice(0)).toEqual(['list']);

  await fence(spec, async () => void steps.push('confirm'));
  expect(steps).toEqual(['list', 'confirm', 'blocklist 192.0.2.1:0/7', 'unlock', 'forget']);
});
