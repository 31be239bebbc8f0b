// Tests which hardware version a new VM gets while a replica does not respond.
import { describe, expect, it } from 'vitest';
import type { VmsDeps } from './deps';
import { planNewSettings } from './hardware';

/** Plans a VM in a cluster whose replica `b` does not respond and last ran `lastVersion`. */
const plan = (lastVersion: string, settings: { readonly tpm?: boolean } = {}) => {
  const members = [
    { name: 'a', quorateVersion: '0.4.0' },
    { name: 'b', quorateVersion: null },
  ];
  const observer = { feed: { get: () => ({ members }) } } as unknown as VmsDeps['observer'];
  const nodes = [
    { name: 'a', quorateVersion: '0.4.0', capabilities: ['hardware-2', 'native-x86_64'] },
    { name: 'b', quorateVersion: lastVersion },
  ];
  return planNewSettings({ observer }, { input: { name: 'web', ...settings }, nodes });
};

describe('the hardware of a new VM while a replica does not respond', () => {
  it('has version 2 if that replica was upgraded', () => {
    expect(plan('0.4.0').hardwareVersion).toBe(2);
  });

  it('cannot have version 2 if that replica last ran 0.3.2', () => {
    expect(plan('0.3.2').hardwareVersion).toBe(1);
    expect(() => plan('0.3.2', { tpm: true })).toThrow('b runs 0.3.2');
  });
});
