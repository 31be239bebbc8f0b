import { writeFile } from 'node:fs/promises';
import { poolCalls, volumeCalls } from '@quorate/core/storage/pool-calls';
import { cephDaemonsCall, cephRecoveryCall, testRbdPoolCall } from '@quorate/core/storage/rbd';
import { MIB } from '@quorate/core/units';
import { arbiterCalls } from '@quorate/core/vms/arbiter';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { hasCeph, startTestCeph, type TestCeph } from '@quorate/qemu/testing/ceph';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { testImports } from '../../testing/import-suite';
import { openPoolNode, testVms, testVolumes } from '../../testing/pool-suite';
import { testRestores } from '../../testing/restore-suite';
import { createCephTools } from './ceph-tools';
import type { CephLogin } from './connections';

const POLL = { timeout: 90_000, interval: 2_000 };
/** The type 2, a creation time, the length 32, and the secret. */
const AES256K_KEY = Buffer.from(`0200${'01'.repeat(8)}2000${'07'.repeat(32)}`, 'hex').toString('base64');

describe.runIf(hasCeph)('an RBD pool', { timeout: 240_000 }, () => {
  let ceph: TestCeph;
  const pool = { name: 'ceph', type: 'rbd', path: 'vms/tenant' } as const;
  const open = () => openPoolNode(pool, () => ceph.connection);
  const unusable = (reason: string) => ({ code: 'POOL_UNUSABLE', message: expect.stringContaining(reason) });
  beforeAll(async () => {
    ceph = await startTestCeph();
    await ceph.run('rbd', 'namespace', 'create', pool.path);
  }, 180_000);
  afterAll(() => ceph?.stop());

  testVolumes(open);
  testVms(open);
  describe('with imports', () => testImports(open));
  describe('with an instant restore', () => testRestores(open));

  it('takes a snapshot of a VM that also has a disk in a directory', async () => {
    const { call, createVm, newVolume, boot, attach } = await open();
    const vm = await createVm();
    const volume = { ...newVolume(), pool: { name: 'local', type: 'dir', path: null } } as const;
    await call(volumeCalls.create, { volume, sizeBytes: 2 ** 20, base: null });
    vm.spec.disks.push({ volume, sizeBytes: 2 ** 20, image: null });
    await (await boot(vm)).type('CW', 'disk 1');
    const snapshot = await call(vmCalls.snapshot, { ...vm, name: 'mixed', hasMemory: true });
    await call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [snapshot] } });
    await call(vmCalls.revert, { ...vm, ...snapshot });
    await (await attach(vm)).type('C', 'count 2');
  });

  it('does not start a VM without HA while another node runs it', async () => {
    const first = await open();
    const second = await open();
    const vm = await first.createVm();
    const terminal = await first.boot(vm);
    await expect(second.call(vmCalls.start, vm)).rejects.toMatchObject({ code: 'IN_USE' });
    await terminal.type('CW', 'disk 1');
  });

  it('explains why the settings of a pool do not work', async () => {
    const { call } = await open();
    const reader = await ceph.createUser('no-blocklist', 'allow r');
    const expectFailure = (changes: object, reason: string, path: string = pool.path) =>
      expect(
        call(testRbdPoolCall, { pool: { ...pool, path }, connection: { ...ceph.connection, ...changes } }),
      ).rejects.toMatchObject(unusable(reason));
    await Promise.all([
      expectFailure({ secret: reader.secret }, 'Ceph rejected the user or its key'),
      expectFailure({ secret: 'Z'.repeat(40) }, 'Ceph rejected the user or its key'),
      expectFailure({ secret: AES256K_KEY }, 'client is too old'),
      expectFailure({ monitors: ['127.0.0.1:1'] }, 'no Ceph monitor responded'),
      expectFailure(reader, 'lacks a required permission'),
      expectFailure({}, 'does not exist', 'missing'),
      expectFailure({}, 'does not exist', 'vms/missing'),
    ]);
    const withoutPackages = createCephTools(pool, '/nonexistent', () => ({ conf: '', user: '' }) as CephLogin);
    await expect(withoutPackages.rbd(['ls'])).rejects.toMatchObject(unusable('rbd is not installed'));
  });

  it('reports the ports of the monitor, the manager and the OSD', async () => {
    expect(await (await open()).call(cephDaemonsCall, { pool })).toMatchObject({ hosts: ['127.0.0.1'] });
    const user = await ceph.createUser('finds-manager', 'profile rbd, allow command "mgr dump"');
    const { ports } = await (await openPoolNode(pool, () => user)).call(cephDaemonsCall, { pool });
    const { active_addr: manager } = JSON.parse(await ceph.run('ceph', 'mgr', 'dump'));
    for (const address of [`${ceph.connection.monitors}`, manager, await ceph.run('ceph', 'osd', 'find', '0')])
      expect(ports).toContain(Number(/127\.0\.0\.1:(\d+)/.exec(address)?.[1]));
  });

  it("reads Ceph's recovery with the pool's key", async () => {
    const { call } = await open();
    await expect
      .poll(() => call(cephRecoveryCall, { pool }), { timeout: 30_000 })
      .toMatchObject({ absentMonitors: 0, cleanPercent: 100 });
  });

  it('fails starts and health checks while Ceph is frozen, and loses no write of a running guest', async () => {
    const { call, createVm, boot } = await open();
    const terminal = await boot(await createVm());
    const stopped = await createVm();
    ceph.signal('SIGSTOP');
    onTestFinished(() => ceph.signal('SIGCONT'));
    await terminal.type('CW', 'count 1');
    await Promise.all([
      expect(call(poolCalls.health, { pool })).rejects.toMatchObject(unusable('respond')),
      expect(call(vmCalls.start, stopped)).rejects.toMatchObject({ ...unusable('respond'), data: { isFinal: false } }),
    ]);
    expect(terminal.text()).not.toContain('disk 1');
    ceph.signal('SIGCONT');
    await terminal.type('D', 'disk 1\r\ndisk 1');
  });
});

describe.runIf(hasCeph)('the capacity of an RBD pool', { timeout: 240_000 }, () => {
  it('stays the same while an OSD is down, and is zero while the cluster is full', async () => {
    const ceph = await startTestCeph({ copies: 2 });
    onTestFinished(ceph.stop);
    const pool = { name: 'ceph', type: 'rbd', path: ceph.pool } as const;
    const { call, createVm, createDisk, boot, driver, newVolume } = await openPoolNode(pool, () => ceph.connection);
    const vm = await createVm();
    const running = await createVm();
    const unusedDisk = { ...(await createDisk()), slot: 1 };
    const terminal = await boot(running);
    await driver.create('data.raw', (path) => writeFile(path, Buffer.alloc(32 * MIB, 1)));
    const readStored = async (): Promise<number> => {
      const { pools } = JSON.parse(await ceph.run('ceph', 'df', '--format=json'));
      return pools.find(({ name }: { name: string }) => name === ceph.pool).stats.stored;
    };
    await expect.poll(readStored, POLL).toBeGreaterThan(32 * MIB);
    const healthy = await driver.space();

    ceph.stopLastOsd();
    await expect.poll(readStored, POLL).toBeGreaterThan(60 * MIB);
    const degraded = await driver.space();
    expect(degraded.freeBytes / healthy.freeBytes).toBeCloseTo(1, 1);
    expect((degraded.totalBytes - degraded.freeBytes) / (32 * MIB)).toBeCloseTo(1, 1);

    for (const limit of ['nearfull', 'backfillfull', 'full'])
      await ceph.run('ceph', 'osd', `set-${limit}-ratio`, '0.01');
    await expect.poll(() => ceph.run('ceph', 'osd', 'pool', 'ls', 'detail'), POLL).toMatch(/,full/);
    expect(await call(poolCalls.health, { pool })).toMatchObject({ freeBytes: 0 });
    const local = { ...newVolume(), pool: { name: 'local', type: 'dir', path: null } } as const;
    const operations = [
      () => call(vmCalls.start, vm),
      () => call(vmCalls.snapshot, { ...vm, name: 'full' }),
      () => call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: 8 * MIB }),
      () => call(volumeCalls.copy, { from: vm.volume, to: local }),
      () => call(vmCalls.apply, { ...running, spec: { ...running.spec, disks: [...running.spec.disks, unusedDisk] } }),
      () => call(testRbdPoolCall, { pool, connection: ceph.connection }),
    ];
    for (const operation of operations) await expect(operation()).rejects.toMatchObject({ code: 'POOL_FULL' });
    const arbiter = { pool, owner: 'host' };
    for (const run of ['first', 'second']) await call(arbiterCalls.revoke, { ...arbiter, runs: [run], version: null });
    expect(await call(arbiterCalls.read, arbiter)).toMatchObject({ revokedRuns: ['first', 'second'] });
    await terminal.type('C', 'count 1');
    // This write hangs, so QEMU must be killed and leaves its lock behind.
    await terminal.type('CW', 'count 2');
    await call(vmCalls.stop, { ...running, waitMs: 0, isForced: true });
    for (const { volume } of [vm, running]) await call(volumeCalls.remove, { volume });
    expect((await driver.names()).filter((name) => name.endsWith('.qcow2'))).toEqual([unusedDisk.volume.name]);
  });
});
