import { expect, it } from 'vitest';
import type { VmContext } from './deps';
import { ManagedVm } from './managed-vm';
import type { LocalVmRecord } from './record';

it('rejects a fencing token that is lower than the highest one that it has seen', () => {
  const context = { records: { vmDir: (id: string) => `/nowhere/${id}` } } as VmContext;
  const vm = new ManagedVm(context, { spec: { id: 'a', name: 'web' }, fence: '9' } as LocalVmRecord, false);
  vm.checkFence('10');
  vm.checkFence('10');
  expect(() => vm.checkFence('9')).toThrow(expect.objectContaining({ code: 'JOB_LEASE_LOST' }));
});
