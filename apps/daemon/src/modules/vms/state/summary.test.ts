import type { RestoreReport } from '@quorate/core/vms/vm';
import { expect, it } from 'vitest';
import type { VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { toRestoreTask } from './summary';

const COPYING: RestoreReport = { id: 'r1', state: 'copying', percent: 35, detail: null };

const getTasks = (reported: RestoreReport, { isAlive = true, isRestoring = true } = {}) => {
  const deps = {
    store: { cache: { status: () => ({ report: { node: 'n1', restore: reported } }) } },
    nodeRecords: { cache: { get: () => ({ value: { isAlive } }) } },
  };
  const restore = isRestoring ? { id: 'r1', backup: 'b1', slots: [0] } : undefined;
  const vm = { name: 'db', value: { node: 'n1', spec: { id: 'vm1', restore } } };
  return toRestoreTask(deps as unknown as VmsDeps, vm as unknown as VmResource);
};

it('lists the copy of an instant restore until the spec no longer names it', () => {
  expect(getTasks(COPYING)).toEqual([
    { id: 'vm1/r1', name: 'db', kind: 'vm.restore-copy', isFailed: false, percent: 35, detail: null },
  ]);
  expect(getTasks(COPYING, { isRestoring: false })).toEqual([]);
});

it('ignores the report of an earlier restore', () => {
  expect(getTasks({ ...COPYING, id: 'r0', state: 'failed' })).toMatchObject([{ isFailed: false, percent: 0 }]);
});

it('says that the node is not responding, unless the copy has failed', () => {
  expect(getTasks(COPYING, { isAlive: false })).toMatchObject([{ detail: 'Host n1 is not responding.' }]);
  expect(getTasks({ ...COPYING, state: 'failed', detail: 'corrupt' }, { isAlive: false })).toMatchObject([
    { isFailed: true, detail: 'corrupt' },
  ]);
});
