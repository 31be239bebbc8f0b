import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { expect, it } from 'vitest';
import type { PlanContext, Step, Update } from '../kind-handler';
import { validateVmUpdate } from './vm-checks';
import { planDiskSteps } from './vm-disks';

type Spec = Partial<ManifestSpec<'VM'>>;

/** Returns a function that validates the change of a running VM. `stored` is the spec in the VM's record. */
const update =
  (before: Spec, after: Spec, { steps = [] as Step[], stored = {} } = {}) =>
  () => {
    const toVm = (spec: Spec) => ({ name: 'web', project: 'default', spec: { powerState: 'running', ...spec } });
    const store = { cache: new Map([['web', { value: { spec: { name: 'web', snapshots: [], ...stored } } }]]) };
    const context = { resources: { of: () => store } } as unknown as PlanContext;
    const change = { ...toVm(after), current: toVm(before) } as Update<'VM'>;
    validateVmUpdate(change, [...steps, ...planDiskSteps(change, before.disks ?? [], context)], context);
  };

it('removes a device only from a VM that is stopped before or after the apply', () => {
  const withDevices = (...names: string[]) => ({ devices: names.map((name) => ({ name })) });
  expect(update(withDevices('gpu'), {})).toThrow('requires a stopped VM');
  expect(update(withDevices('gpu', 'gpu'), withDevices('gpu', 'stick'))).toThrow('requires a stopped VM');
  expect(update(withDevices('gpu'), withDevices('stick', 'gpu'))).not.toThrow();
  expect(update(withDevices('gpu'), { powerState: 'stopped' })).not.toThrow();
  expect(update({ ...withDevices('gpu'), powerState: 'stopped' }, {})).not.toThrow();
});

it('rejects disks that would be invalid between two steps', () => {
  const withSerials = (...serials: string[]) => ({ disks: serials.map((serial, slot) => ({ slot, serial })) });
  expect(update(withSerials('a', 'b'), withSerials('b', 'a'))).toThrow('same serial number');
  expect(update(withSerials('a', 'b'), withSerials('c', 'a'))).not.toThrow();
  expect(update(withSerials('a', 'b'), { ...withSerials('b'), powerState: 'stopped' })).not.toThrow();

  const steps = [{ procedure: 'vms.update', input: {} }];
  const arm: Spec = { arch: 'aarch64', disks: [{ slot: 0, bus: 'scsi' }] };
  expect(update({ disks: [{ slot: 0, bus: 'sata' }] }, arm, { steps })).toThrow('only for x86_64');
});

it('starts an imported VM only if its source is off', () => {
  const start = (isSourceOff: boolean) =>
    update(
      { powerState: 'stopped' },
      {},
      { steps: [{ procedure: 'vms.start', input: {} }], stored: { imported: { isSourceOff } } },
    );
  expect(start(false)).toThrow('until you confirm');
  expect(start(true)).not.toThrow();
});
