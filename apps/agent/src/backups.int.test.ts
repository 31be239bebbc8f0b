// @module-tag extended
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { backupCalls } from '@quorate/core/compute/backup-calls';
import { poolCalls } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { FILES } from '@quorate/qemu/arguments';
import { BACKUP_SOCKET } from '@quorate/qemu/backup-server';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { launcherHere, qemuHere } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openBackups } from './backups';
import { openPools } from './pools/open';
import { consoleOn, openTestNode, qemusBelow } from './testing/machines';

const MIB = 2 ** 20;
const launcher = await launcherHere();

/** A machine that runs, with a second disk of which `filled` is written, and a pool for its copies. */
const arrange = async (filled: string) => {
  const path = mkdtempSync(join(tmpdir(), 'quorate-copies-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  const node = await openTestNode({ launcher }, (here, machines) =>
    openBackups(here, { qemu: qemuHere, launcher, pools: openPools(here), machines }),
  );
  const made = node.make();
  const second = made.spec.disks.map((disk) => ({ ...disk, volume: { ...disk.volume, name: 'second.qcow2' } }));
  execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', join(node.dir, 'local', 'second.qcow2'), '64G']);
  execFileSync('qemu-io', ['-f', 'qcow2', '-c', `write -P 5 1M ${filled}`, join(node.dir, 'local', 'second.qcow2')]);
  const vm = { ...made, spec: { ...made.spec, disks: [...made.spec.disks, ...second] } };
  await node.call(vmCalls.start, vm);
  const terminal = await node.serial(vm);
  await terminal.shows(TINY_GREETING);
  const pool = { name: 'copies', type: 'dir', path } as const;
  const volumes = ['a.qcow2', 'b.qcow2'].map((name): Volume => ({ pool, name, format: 'qcow2' }));
  const take = (signal?: AbortSignal) =>
    node.call(poolCalls.mark, { pool }).then(() => node.call(backupCalls.take, { id: vm.id, volumes }, signal));
  const prove = (those: readonly Volume[]) => {
    const sumOf = ({ name }: Volume) =>
      createHash('sha256')
        .update(readFileSync(join(path, name)))
        .digest('hex');
    return node.call(backupCalls.prove, {
      cpus: 1,
      memoryBytes: 16 * MIB,
      disks: those.map((volume) => ({ volume, sha256: sumOf(volume) })),
    });
  };
  return {
    node,
    vm,
    terminal,
    path,
    volumes,
    take,
    prove,
    inPool: () => readdirSync(path).filter((name) => name !== '.quorate-pool'),
  };
};

describe.skipIf(qemuHere === null)('a backup of a machine that runs', () => {
  it('has all its disks, standing alone and no larger than what was written; a start proves it, or does not', async () => {
    const { node, path, prove, take, terminal, volumes } = await arrange('1M');
    expect(await take()).toEqual({ wasRunning: true, virtualBytes: [MIB, 64 * 2 ** 30] });
    await terminal.type('C', 'count 1');

    execFileSync('qemu-io', ['-f', 'qcow2', '-r', '-c', 'read -P 5 1M 1M', join(path, 'b.qcow2')]);
    const before = volumes.map(({ name }) => readFileSync(join(path, name)));
    expect(before[1]?.length).toBeLessThan(16 * MIB);
    expect(await prove(volumes)).toMatchObject({ isGood: true, consoleText: expect.stringContaining(TINY_GREETING) });
    expect(await prove(volumes.slice(1))).toMatchObject({
      isGood: false,
      words: expect.stringContaining('no bootable disk'),
    });
    expect(volumes.every(({ name }, at) => before[at]?.equals(readFileSync(join(path, name))))).toBe(true);
    writeFileSync(join(path, 'a.qcow2'), before[0]?.subarray(0, 200_000) ?? '');
    expect(await prove(volumes)).toMatchObject({ isGood: false, words: expect.stringContaining('disk 0') });
    expect([qemusBelow(node.dir).length, readdirSync(join(node.dir, 'proofs'))]).toEqual([1, []]);
  });

  it('that an agent has left behind is ended by the next one', async () => {
    const { node, vm } = await arrange('1M');
    const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
    onTestFinished(qmp.close);
    await qmp.run('blockdev-add', { driver: 'null-co', 'node-name': 'backup1', size: 64 * 2 ** 30 });
    await qmp.run('blockdev-backup', {
      'job-id': 'backup1',
      device: 'disk1',
      target: 'backup1',
      sync: 'full',
      speed: 1,
      'auto-dismiss': false,
    });
    await node.restart();

    await expect.poll(() => qmp.run('query-jobs')).toEqual([]);
    await expect.poll(async () => JSON.stringify(await qmp.run('query-named-block-nodes'))).not.toContain('backup1');
  });

  it('lets the guest keep writing when the agent stops, and the next agent removes the backup server', async () => {
    const { node, vm, take } = await arrange('1M');
    const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
    onTestFinished(qmp.close);
    void take().catch(() => undefined);
    await expect.poll(() => qmp.run('query-jobs'), { interval: 2 }).toHaveLength(2);
    await node.restart(async () => {
      const serial = await connectSocket(join(vm.dir, FILES.serial));
      await consoleOn(serial).type('CW', 'disk 1');
      serial.destroy();
    });
    await expect.poll(() => [qemusBelow(node.dir).length, existsSync(join(vm.dir, 'backup'))]).toEqual([1, false]);
    expect((await node.status(vm))?.state).toBe('running');
  });

  it('fails when its pool fills or it is cancelled, leaves nothing, and the guest goes on', async ({ skip }) => {
    const { inPool, node, path, take, terminal, vm } = await arrange('40M');
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=20m', 'tmpfs', path]).status !== 0)
      skip('no tmpfs may be mounted');
    onTestFinished(() => void spawnSync('umount', ['-l', path]));
    await expect(take()).rejects.toMatchObject({
      code: 'POOL_FULL',
      message: expect.stringContaining('failed to copy a disk'),
    });
    expect(inPool()).toEqual([]);

    execFileSync('mount', ['-o', 'remount,size=100m', path]);
    const cancel = new AbortController();
    const cancelled = take(cancel.signal).catch(() => 'cancelled');
    await expect.poll(() => existsSync(join(vm.dir, BACKUP_SOCKET)), { interval: 2 }).toBe(true);
    cancel.abort();
    expect(await cancelled).toBe('cancelled');
    await expect.poll(inPool).toEqual([]);

    await terminal.type('CW', 'disk 1');
    await take();
    expect([inPool(), (await node.status(vm))?.state]).toEqual([['a.qcow2', 'b.qcow2'], 'running']);
  });
});
