import type { HostedVm, Safety } from '@quorate/core/health/safety';
import { describe, expect, it } from 'vitest';
import { createHostChecks } from './hosted-vms';

const { signal } = new AbortController();
const SAFE = { isSafe: true, member: { id: '1', name: 'r1' }, reasons: [] } as unknown as Safety;
const WEB = { name: 'web', ha: false, isStale: false };
const DB = { name: 'db', ha: true, isStale: false };

/** `vms` is null if the VMs cannot be read. */
const createChecks = (vms: HostedVm[] | null, phase = 'ready', storageBlockers: string[] = []) => {
  const status = { members: [{ id: '1', name: 'r1', phase }], quorum: { hasQuorum: true } };
  return createHostChecks({ observer: { feed: { get: () => status } } } as never, {
    checkRestart: async () => SAFE,
    listHostedVms: async () => vms ?? Promise.reject(new Error('no quorum')),
    listFilesOnlyOn: async () => ['a.iso'],
    storageGuards: {
      findBlockers: async () => storageBlockers,
      requireNoStorage: async () => (vms === null ? undefined : Promise.reject(new Error('has disks'))),
    },
  });
};

describe('the reboot of a host', () => {
  it('is unsafe while the host runs VMs, with or without HA', async () => {
    expect(await createChecks([]).rebootSafe({ id: '1' }, signal)).toMatchObject({ isSafe: true });
    for (const vm of [WEB, DB])
      expect(await createChecks([vm]).rebootSafe({ id: '1' }, signal)).toMatchObject({
        isSafe: false,
        reasons: [expect.stringMatching(new RegExp(`1 VM \\(${vm.name}\\).*maintenance first`))],
      });
  });

  it('is unsafe if the VMs cannot be read', async () => {
    expect(await createChecks(null).rebootSafe({ id: '1' }, signal)).toMatchObject({ isSafe: false });
  });

  it('is unsafe while replicated storage needs the host', async () => {
    const reasons = ['Replicated storage is still copying data.'];
    const { rebootSafe } = createChecks([], 'ready', reasons);
    expect(await rebootSafe({ id: '1' }, signal)).toMatchObject({ isSafe: false, reasons });
    expect(await rebootSafe({ id: '1', daemonOnly: true }, signal)).toMatchObject({ isSafe: true });
  });

  it('is not confused with a restart of the daemon', async () => {
    expect(await createChecks([DB]).rebootSafe({ id: '1', daemonOnly: true }, signal)).toMatchObject({ isSafe: true });
  });
});

it('rejects the removal of a replica only while it is up and runs HA VMs', async () => {
  await expect(createChecks([DB]).requireNoHaVms('1', signal)).rejects.toMatchObject({ code: 'DOWNTIME_NOT_ALLOWED' });
  await expect(createChecks([WEB]).requireNoHaVms('1', signal)).resolves.toBeUndefined();
  await expect(createChecks([DB], 'unreachable').requireNoHaVms('1', signal)).resolves.toBeUndefined();
});

it('rejects the removal of a storage host only while its replica is up', async () => {
  await expect(createChecks([]).requireNoStorage('1', signal)).rejects.toThrow('has disks');
  await expect(createChecks(null).requireNoStorage('1', signal)).rejects.toThrow('only copy of these files: a.iso');
  await expect(createChecks([], 'unreachable').requireNoStorage('1', signal)).resolves.toBeUndefined();
});

it('rejects the rebuild of a fenced replica only while its node still runs HA VMs', async () => {
  const check = (vm: HostedVm) => createChecks([vm], 'unreachable').requireNoHaVms('1', signal, { isFenced: true });
  await expect(check(DB)).rejects.toMatchObject({ code: 'DOWNTIME_NOT_ALLOWED' });
  await expect(check({ ...DB, isStale: true })).resolves.toBeUndefined();
});
