import { expect, it } from 'vitest';
import { describeUnreachableVm } from './describe-vm';

it.each([
  [true, 'running', false, /may be down.*can no longer run on its host.*restarted on another host/],
  [true, 'stopped', false, /may be down\. VMs keep running/],
  [false, 'running', false, /may be down\. VMs keep running/],
  [true, 'running', true, /^The VM is down until HA restarts it/],
  [false, 'running', true, /^The VM is down until its host returns/],
] as const)(
  'describes an unreachable VM (HA: %s, power state: %s, host down: %s)',
  (ha, powerState, isDown, expected) => {
    expect(describeUnreachableVm({ ha, powerState }, isDown)).toMatch(expected);
  },
);
