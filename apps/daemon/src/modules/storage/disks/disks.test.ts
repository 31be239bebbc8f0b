import { exampleHostReport } from '@quorate/core/api/example-host-report';
import { AppError } from '@quorate/core/errors/app-error';
import { buildHealthCheck } from '@quorate/core/health/catalog';
import type { DisksReport } from '@quorate/core/hosts/disks';
import { describe, expect, it } from 'vitest';
import { findHostProblems } from '../../hosts/inventory/problems';
import type { HostRecord } from '../../nodes/host-service/reports';
import { toJobMutation } from '../../resources/api/writer';
import type { DisksDeps } from './deps';
import { checkDiskPoolDeletion, createDiskPool, deleteDiskPool } from './local-pools';
import { renderDiskMetrics } from './metrics';
import { findMissingMounts, mountNfs } from './nfs';

const NAS = { pool: 'nas', source: 'nas:/vms' };
const { signal } = new AbortController();
const mutation = { ...toJobMutation('ada', signal), idempotency: { seed: () => Buffer.alloc(32), isRetry: false } };
const toRecord = (name: string, disks: Partial<DisksReport> = {}): HostRecord => {
  const report = exampleHostReport(name);
  return { v: 1, name, problem: null, report: { ...report, disks: { ...report.disks, ...disks } } };
};
const toPool = (name: string, fields: object) => ({ place: { name, path: `/mnt/quorate/${name}` }, ...fields });

/** Simulates the nodes n1 and n2. `steps` lists what was done, and a step in `failures` throws its error. */
const createCluster = (pools: readonly object[], failures: Readonly<Record<string, AppError>> = {}) => {
  const steps: string[] = [];
  const step = async (name: string) => {
    steps.push(name);
    if (failures[name]) throw failures[name];
    return { isNew: true, wasPresent: true };
  };
  const deps = {
    calls: (host: string) => ({
      call: (name: string, input: { dryRun?: boolean }) => step(`${host} ${name}${input.dryRun ? ' check' : ''}`),
    }),
    listHosts: async () => ['n1', 'n2'].map((name) => ({ name, isOnline: true, node: { isAlive: true } })),
    readRecords: async () => new Map(['n1', 'n2'].map((name) => [name, toRecord(name)])),
    refresh: async () => undefined,
    pools: {
      known: async () => pools,
      pools: {
        create: () => step('create'),
        delete: () => step('delete'),
        checkDelete: () => step('check delete'),
        checkNodeRemoval: () => step('check removal'),
      },
      requireNoNewExposure: async ({ nodes }: { nodes: string[] }) => {
        if (nodes.includes('n2')) throw new AppError('BACKUP_LOCATION_UNTRUSTED', { message: 'n2 is not trusted' });
      },
    },
  } as unknown as Parameters<typeof createDiskPool>[0] & DisksDeps;
  return { deps, steps };
};

describe('a pool on disks', () => {
  it('erases nothing if its name is taken', async () => {
    const { deps, steps } = createCluster([toPool('fast', { nodes: ['n2'], isShared: true })]);
    const input = { name: 'n1', pool: 'fast', disks: [{ id: 'A', fingerprint: '' }] };
    await expect(createDiskPool(deps, input, mutation)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(steps).toEqual([]);
  });

  it('is created again on a host that has replaced one of its nodes', async () => {
    const { deps, steps } = createCluster([toPool('spare', { nodes: ['n1'] })]);
    await createDiskPool(deps, { name: 'n1', pool: 'spare', disks: [{ id: 'A', fingerprint: '' }] }, mutation);
    expect(steps).toEqual(['n1 createDiskPool']);
  });

  it.each([
    ['n1 deleteDiskPool check', ['n1 deleteDiskPool check']],
    ['delete', ['n1 deleteDiskPool check', 'delete']],
  ])('is not erased if the step "%s" fails', async (failing, expected) => {
    const failures = { [failing]: new AppError('IN_USE', { message: 'in use' }) };
    const { deps, steps } = createCluster([toPool('fast', { nodes: ['n1'] })], failures);
    const input = { name: 'n1', pool: 'fast', uuid: '', eraseFiles: true };
    await expect(deleteDiskPool(deps, input, mutation)).rejects.toThrow('in use');
    expect(steps).toEqual(expected);
  });

  it.each([
    [['n1'], 'check delete'],
    [['n1', 'n2'], 'check removal'],
  ])('on the nodes %j is checked for users without a change', async (nodes, check) => {
    const failures = { [check]: new AppError('IN_USE', { message: 'in use' }) };
    const { deps, steps } = createCluster([toPool('fast', { nodes })], failures);
    const input = { name: 'n1', pool: 'fast', uuid: '', eraseFiles: true };
    await expect(checkDiskPoolDeletion(deps, input, signal)).rejects.toThrow('in use');
    expect(steps).toEqual(['n1 deleteDiskPool check', check]);
  });
});

describe('an NFS pool', () => {
  it('leaves no mount behind if one node cannot mount the export', async () => {
    const { deps, steps } = createCluster([], {
      'n2 mountNfs': new AppError('HOST_COMMAND_FAILED', { message: 'no' }),
    });
    await expect(mountNfs(deps, NAS, mutation)).rejects.toThrow('n2: no');
    expect(steps).toEqual(['n1 mountNfs', 'n2 mountNfs', 'n1 unmountNfs']);
  });

  it('with backups is not mounted on a node that is not trusted', async () => {
    const { deps, steps } = createCluster([toPool('nas', { nodes: ['n1'], nfsSource: NAS.source })]);
    expect(await findMissingMounts(deps, signal)).toEqual([{ host: 'n1', ...NAS }]);
    expect((await mountNfs(deps, NAS, mutation)).skipped).toEqual([{ node: 'n2', reason: 'n2 is not trusted' }]);
    expect(steps).toEqual(['n1 mountNfs']);
  });
});

describe('the report of a host', () => {
  const smart = { reasons: ['worn'], reallocatedSectors: null, wearPercent: 120 };
  const toMount = (state: 'degraded' | 'syncing'): DisksReport['mounts'][number] => ({
    ...{ pool: state, kind: 'mirror', state: 'mounted', source: '', disks: ['A'] },
    mirror: { state, members: [{ id: 'A', state: 'active' }] },
  });
  const record = toRecord('n1', {
    disks: [{ id: 'A', path: '/dev/sda', model: null, smart: { ...smart, status: 'warning' } }],
    mounts: [toMount('degraded'), toMount('syncing')],
    systemMirror: {
      state: 'degraded',
      members: [
        { id: 'S', state: 'active' },
        { id: 'T', state: 'stale' },
      ],
      isReplaceable: true,
    },
  });

  it('raises health checks', () => {
    expect(findHostProblems([record, toRecord('n2')])).toMatchObject({
      HOST_DISK_FAILING: [{ host: 'n1', disk: 'A', isFailing: false }],
      HOST_MIRROR_DEGRADED: [
        { host: 'n1', pool: null },
        { host: 'n1', pool: 'degraded' },
      ],
    });
  });

  it('names the system mirror, and the command that repairs it', () => {
    const mirrors = findHostProblems([record]).HOST_MIRROR_DEGRADED ?? [];
    const check = buildHealthCheck('HOST_MIRROR_DEGRADED', mirrors);
    expect(JSON.stringify(check.evidence)).toContain('n1: the system mirror is degraded');
    expect(check.remedy).toContain('"quorate host disk replace n1 --system --disk ID"');
    const foreign = mirrors.map((mirror) => ({ ...mirror, isReplaceable: false }));
    expect(buildHealthCheck('HOST_MIRROR_DEGRADED', foreign).remedy).toContain('mdadm');
  });

  it('alerts for another array only if it is in use and has lost a disk, and exports what is unknown', async () => {
    const array = { kind: 'raid5', members: [], isInUse: true };
    const other = toRecord('n2', {
      disks: [{ id: 'B', path: '/dev/sdb', model: null, smart: { ...smart, status: 'unknown', reasons: [] } }],
      otherArrays: [
        { ...array, name: 'md0', state: 'degraded' },
        { ...array, name: 'md1', state: 'degraded', isInUse: false },
        { ...array, name: 'md2', state: 'unknown' },
      ],
    });
    const mirrors = findHostProblems([other]).HOST_MIRROR_DEGRADED ?? [];
    expect(mirrors).toMatchObject([{ host: 'n2', array: 'md0' }]);
    expect(JSON.stringify(buildHealthCheck('HOST_MIRROR_DEGRADED', mirrors))).toContain('the array md0 is degraded');
    const metrics = await renderDiskMetrics([other]);
    expect(metrics).toContain('quorate_host_array_state{host="n2",array="md2",kind="raid5",state="unknown"} 1');
    expect(metrics).toContain('quorate_host_disk_health_unknown{host="n2",disk="B"} 1');
    expect(metrics).not.toContain('quorate_host_disk_healthy{');
  });

  it('has metrics', async () => {
    expect((await renderDiskMetrics([record])).split('\n')).toEqual(
      expect.arrayContaining([
        'quorate_host_disk_healthy{host="n1",disk="A"} 0',
        'quorate_host_disk_wear_ratio{host="n1",disk="A"} 1.2',
        'quorate_host_mirror_active_disks{host="n1",pool="degraded"} 1',
        'quorate_host_mirror_active_disks{host="n1",pool=""} 1',
      ]),
    );
  });
});
