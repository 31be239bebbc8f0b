import { expect, it } from 'vitest';
import { describeUnreachableVm } from './describe-vm';

it.each([
  [true, 'running', /can no longer run on its host.*restarted on another host/],
  [true, 'stopped', /may still be running/],
  [false, 'running', /may still be running/],
] as const)('describes an unreachable VM (HA: %s, power state: %s)', (ha, powerState, expected) => {
  expect(describeUnreachableVm({ ha, powerState })).toMatch(expected);
});
