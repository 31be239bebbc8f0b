import { describe, expect, it } from 'vitest';
import type { VmSpec } from '../vms/vm';
import { findLiveMigrationBlocker } from './migration-plan';

const KVM = { accel: 'kvm', version: '9.2.1', cpuName: 'one', networkBackend: 'overlay' } as const;
const plan = {
  spec: { snapshots: [], nics: [{ network: { type: 'overlay' } }] } as unknown as VmSpec,
  copies: [],
  isSameNode: false,
  isRestartNeeded: false,
};

describe('findLiveMigrationBlocker', () => {
  it.each([
    [undefined, 'overlay', true],
    ['overlay', 'overlay', true],
    ['overlay', 'user', false],
    ['user', 'overlay', false],
  ] as const)('for the network backends %s and %s allows a live migration: %s', (from, to, isAllowed) => {
    const hosts = [KVM, { ...KVM, networkBackend: to }] as const;
    expect(findLiveMigrationBlocker({ ...plan, hosts, networkBackend: from }) === null).toBe(isAllowed);
  });

  it.each([
    [{}, {}, null],
    [{}, { version: '10.0.0' }, null],
    [{}, { version: '9.2.0' }, null],
    [{}, { version: '9.1.5' }, 'live migration from QEMU 9.2.1 to QEMU 9.1.5 is not supported'],
    [{}, { cpuName: 'other' }, 'the two hosts have different CPU models'],
    [{}, { accel: 'tcg' }, 'only one of the two hosts has KVM'],
    [{ accel: 'tcg' }, { accel: 'tcg', cpuName: 'other' }, null],
    [
      { accel: 'tcg' },
      { accel: 'tcg', version: '10.0.0' },
      'live migration from QEMU 9.2.1 to QEMU 10.0.0 is not supported',
    ],
  ] as const)('for source %j and target %j returns %s', (from, to, reason) => {
    expect(
      findLiveMigrationBlocker({
        ...plan,
        hosts: [
          { ...KVM, ...from },
          { ...KVM, ...to },
        ],
      }),
    ).toBe(reason);
  });

  it('rules out live migration for a VM with pending configuration changes', () => {
    expect(findLiveMigrationBlocker({ ...plan, hosts: [KVM, KVM], isRestartNeeded: true })).toBe(
      'the VM has configuration changes that require a restart',
    );
  });
});
