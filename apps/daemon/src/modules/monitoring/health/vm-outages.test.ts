import { expect, it } from 'vitest';
import type { VmRecord } from '../../resources/definitions/vm';
import { createOutageTracker } from './vm-outages';

it.each([
  ['vm.migrate', ['down']],
  ['vm.snapshot', ['down']],
  ['vm.start', ['down']],
  ['vm.reboot', []],
  ['vm.create', []],
])('reports a guest that has stopped during %s as %j', (kind, states) => {
  const vm = { spec: { name: 'web', disks: [] }, node: 'n0', desired: 'running', task: { kind, isDone: false } };
  const status = { report: { node: 'n0', state: 'stopped' }, conditions: [] };
  const { outages } = createOutageTracker({ now: () => 0 }).evaluate(
    [vm as unknown as VmRecord],
    () => status as never,
  );
  expect(outages.map(({ state }) => state)).toEqual(states);
});
