import type { CephState } from '@quorate/core/storage/ceph';
import { exampleCephState, exampleOsd } from '@quorate/core/storage/example-state';
import { describe, expect, it } from 'vitest';
import type { HostRecord } from '../../nodes/host-service/reports';
import { createStorageGuards } from './guards';
import type { StorageRecord } from './store';

const { signal } = new AbortController();
const STORAGE_HOSTS = ['n1', 'n2', 'n3'];
const healthy = exampleCephState();
const withoutN3 = exampleCephState({ down: ['n3'], data: { clean: 0, degraded: 32 } });

/** The host n3 is offline, and n4 has no Ceph. */
const createGuards = (state: CephState | null | 'no record', isSafe = true, responds = true) =>
  createStorageGuards({
    storage: {
      read: async () =>
        state === 'no record' ? null : { record: { hosts: STORAGE_HOSTS, setUp: null } as StorageRecord, state },
      checkStop: async () => isSafe,
      probeDetached: async () => responds,
    },
    listHosts: async () =>
      [...STORAGE_HOSTS, 'n4'].map((name) => ({ name, member: null, node: null, isOnline: name !== 'n3' })),
    readRecords: async () => new Map(STORAGE_HOSTS.map((name) => [name, { report: { ceph: {} } } as HostRecord])),
  });

describe('stopping a host', () => {
  it("requires Ceph's own confirmation", async () => {
    expect(await createGuards(healthy).findBlockers('n1', signal)).toEqual([]);
    expect(await createGuards(healthy, false).findBlockers('n1', signal)).toHaveLength(1);
    expect(await createGuards(withoutN3, false).findBlockers('n3', signal)).toEqual([]);
  });

  it.each([null, 'no record'] as const)(
    'is blocked only for running storage hosts if the state is %s',
    async (state) => {
      const { findBlockers } = createGuards(state);
      const blockers = await Promise.all(['n1', 'n3', 'n4'].map((name) => findBlockers(name, signal)));
      expect(blockers.map(({ length }) => length)).toEqual([1, 0, 0]);
    },
  );

  it('is allowed in an unknown state once no VM uses the storage', async () => {
    const findBlockers = (state: CephState | null) =>
      createGuards(state).findBlockers('n1', signal, { isInUse: false });
    expect(await findBlockers(null)).toEqual([]);
    expect(await findBlockers(exampleCephState({ data: null }))).toEqual([]);
    expect(await findBlockers(withoutN3)).not.toEqual([]);
  });

  it('requires detached storage to be attached only if its Ceph responds', async () => {
    const findBlockers = (responds: boolean, isInUse: boolean) =>
      createGuards('no record', true, responds).findBlockers('n1', signal, { isInUse });
    expect(await findBlockers(true, false)).toEqual([expect.stringContaining('storage enable --attach')]);
    expect(await findBlockers(false, true)).toEqual([expect.stringContaining('stop all VMs')]);
    expect(await findBlockers(false, false)).toEqual([]);
  });
});

describe('removing a host', () => {
  const atRisk = { code: 'STORAGE_AT_RISK', hint: expect.stringContaining('quorate storage remove-host') };

  it('is rejected while the host serves data, even if it is forced', async () => {
    for (const state of [healthy, null]) {
      const { requireNoStorage } = createGuards(state);
      await expect(requireNoStorage('n1', signal, { isForced: true })).rejects.toMatchObject(atRisk);
      await requireNoStorage('n4', signal);
    }
  });

  it('is rejected while Ceph runs on a host that is offline, even if it is forced', async () => {
    await expect(createGuards(healthy).requireNoStorage('n3', signal, { isForced: true })).rejects.toMatchObject(
      atRisk,
    );
    await createGuards(null).requireNoStorage('n3', signal, { isForced: true });
  });

  it('is rejected while the host runs detached storage', async () => {
    await expect(createGuards('no record').requireNoStorage('n1', signal)).rejects.toMatchObject(atRisk);
    await createGuards('no record', true, false).requireNoStorage('n1', signal);
  });

  it('works for a dead host if it is forced, or if its disks are marked for removal', async () => {
    await expect(createGuards(withoutN3).requireNoStorage('n3', signal)).rejects.toMatchObject(atRisk);
    await createGuards(withoutN3).requireNoStorage('n3', signal, { isForced: true });
    const osds = [exampleOsd(2, 'n3', { isUp: false, isRemoving: true })];
    await createGuards({ ...withoutN3, osds }).requireNoStorage('n3', signal);
  });
});

it('rejects the wipe of a disk of Ceph unless all data is available without it', async () => {
  const wipe = (state: CephState | null | 'no record', id = 'disk-2') =>
    createGuards(state).requireUnneededDisks(
      { name: 'n3', disks: [{ id, fingerprint: '' }], destroy: ['ceph'] },
      signal,
    );
  const inactive = exampleCephState({ down: ['n2', 'n3'], data: { inactive: 32 } });
  const unfound = { ...withoutN3, checks: [{ code: 'OBJECT_UNFOUND', isError: false, message: '' }] };
  for (const state of [inactive, unfound, { ...withoutN3, data: null }, null])
    await expect(wipe(state)).rejects.toMatchObject({ code: 'STORAGE_AT_RISK' });
  await wipe(inactive, 'another-disk');
  await wipe(withoutN3);
  await wipe('no record');
});

it('names the remaining step of a replacement only for a storage host', async () => {
  const { listReplacementWarnings } = createGuards(withoutN3);
  expect(await listReplacementWarnings('n3', signal)).toEqual([expect.stringContaining('add-disk')]);
  expect(await listReplacementWarnings('n4', signal)).toEqual([]);
});
