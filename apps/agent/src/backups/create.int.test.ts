// Tests backups and restores on one node, with real QEMU processes and the real restic.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAllDisks, withDisks } from '@quorate/core/vms/vm-disks';
import { MAX_TRACKED_DESTINATIONS, queryBlockNodes, startTracking } from '@quorate/qemu/backup/bitmaps';
import {
  openPointInTime,
  preparePointInTime,
  removePointInTime,
  startPointInTime,
} from '@quorate/qemu/backup/point-in-time';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import type { Qmp } from '@quorate/qemu/qmp';
import { readSeed, writeSeed } from '@quorate/qemu/seed';
import { newSeedState } from '@quorate/qemu/seed-state';
import { runDiskCommand, withSpareMonitor } from '@quorate/qemu/testing/guest-writes';
import { installedQemu, TEST_SEARCH_PATH } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { installedRestic } from '@quorate/restic/testing/installed';
import { describe, expect, it, onTestFinished, type TestContext } from 'vitest';
import { openBackupNode, testVolume } from '../testing/backup-node';
import { signal } from '../testing/test-node';

const DISK_BYTES = 32 * MIB + 512;
const EXTENDED = { tags: ['extended'] };
/** For tests with about ten backups or restores, which can take over a minute on a busy host. */
const MANY_BACKUPS = { ...EXTENDED, timeout: 180_000 };
const VERSION_2 = { hardwareVersion: 2, cpuModel: 'x86-64-v2' } as const;

type BackupNode = Awaited<ReturnType<typeof openBackupNode>>;

/** Boots a VM whose second disk has 4 MiB of data. `content` is what that disk must contain. */
const boot = async (node: BackupNode, overrides: Partial<VmSpec> = VERSION_2, pool = 'local') => {
  const vm = node.createVmWithData(DISK_BYTES, overrides, pool);
  await node.call(vmCalls.start, vm);
  const terminal = await node.serial(vm);
  await terminal.waitFor(TINY_GREETING);
  const content = Buffer.alloc(DISK_BYTES);
  /** Writes one byte value to a range, or discards the range if the value is 0. */
  const write = (value: number, offset: number, length: number) => {
    content.fill(value, offset, offset + length);
    const command = `${value === 0 ? 'discard' : `write -P ${value}`} ${offset} ${length}`;
    return withSpareMonitor(vm.dir, (qmp) => runDiskCommand(qmp, 1, command));
  };
  await write(1, 0, 4 * MIB);
  /** Creates a backup, and checks that it restores the content from before `during` ran. */
  const backUpAndCompare = async (options?: Parameters<BackupNode['backUp']>[1]) => {
    const expected = Buffer.from(content);
    const backup = await node.backUp(vm, options);
    const restored = readFileSync(await node.restore(backup, 'disk1.raw'));
    expect(restored.subarray(0, DISK_BYTES).equals(expected), 'the restored disk equals its source').toBe(true);
    return backup;
  };
  return { vm, terminal, content, write, backUpAndCompare };
};

/** Returns the names of the block nodes and bitmaps that must exist only during a backup. */
const listLeftovers = async (qmp: Qmp) =>
  (await queryBlockNodes(qmp))
    .flatMap((node) => [node['node-name'], ...node['dirty-bitmaps'].map(({ name }) => name)])
    .filter((name) => /^backup[^:]/.test(name));

const mountSmallPool = (node: BackupNode, size: string, skip: TestContext['skip']): string => {
  const path = join(node.dir, 'small');
  mkdirSync(path);
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', path]).status !== 0)
    skip('mounting a tmpfs requires root');
  onTestFinished(() => void spawnSync('umount', ['-l', path]));
  return path;
};

describe.skipIf(installedQemu === null || installedRestic === null)('VM backups', () => {
  it('stores a seed without its Windows password', async () => {
    const node = await openBackupNode();
    const seed = testVolume('seed.raw', 'raw');
    const vm = node.createVmWithData(MIB, { seed });
    const image = {
      img: installedQemu?.img ?? '',
      path: node.getPath(seed),
      format: 'raw',
      scratch: tmpdir(),
    } as const;
    const login = { isWindows: true, user: 'ada', windowsPassword: 'Plain-1' };
    await writeSeed(newSeedState(vm.spec, login), image, signal);
    await node.call(vmCalls.define, vm);
    const path = await node.restore(await node.backUp(vm), 'seed.raw');
    expect([path, image.path].map((file) => readFileSync(file).includes('Plain-1'))).toEqual([false, true]);
    expect(await readSeed({ ...image, path }, signal)).toMatchObject({ user: 'ada', instanceId: vm.id });
  });

  const testIncrements = (settings: Partial<VmSpec>) => async () => {
    const { vm, write, backUpAndCompare } = await boot(await openBackupNode(), settings);
    const during = async () => {
      await write(2, 0, MIB - 200 * 1_024);
      await write(0, 2 * MIB, MIB);
      await write(3, DISK_BYTES - 512, 512);
    };
    const first = await backUpAndCompare({ during });
    expect(first).toMatchObject({ isIncremental: false, wasRunning: true, wasFrozen: false });
    expect(first.readBytes).toBeLessThan(6 * MIB);

    expect(await backUpAndCompare()).toMatchObject({ isIncremental: true, readBytes: MIB + 512 });
    expect(await withSpareMonitor(vm.dir, listLeftovers)).toEqual([]);
  };
  it('stores the disks as of the start, and then reads only the changes', testIncrements(VERSION_2));
  it('is incremental with SATA disks', EXTENDED, testIncrements({ ...VERSION_2, profile: 'windows' }));

  it('keeps tracking a disk while it is excluded, and reads all of it if no backup has it', MANY_BACKUPS, async () => {
    const node = await openBackupNode();
    const { vm, write, backUpAndCompare } = await boot(node);
    const exclude = () => node.backUp(vm, { excludedSlots: [1] });
    expect((await exclude()).files.map(({ name }) => name)).toEqual(['disk0.raw']);
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: false });

    await write(2, 0, MIB);
    expect(await exclude()).toMatchObject({ isIncremental: true, readBytes: 0 });
    await write(3, 8 * MIB, MIB);
    await node.call(vmCalls.stop, { ...vm, isForced: false, waitMs: 30_000 });
    expect(await exclude()).toMatchObject({ isIncremental: true, readBytes: 0, wasRunning: false });
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: true, readBytes: 2 * MIB });
  });

  it('survives a pause and a reset, which move the disks between threads', EXTENDED, async () => {
    const { vm, terminal, backUpAndCompare } = await boot(await openBackupNode());
    const during = async () => {
      for (const command of ['stop', 'cont', 'system_reset']) await withSpareMonitor(vm.dir, (qmp) => qmp.run(command));
      await terminal.waitFor(TINY_GREETING);
    };
    await backUpAndCompare({ during });
  });

  it('contains what the guest flushes for a freeze, and nothing that it writes after the thaw', EXTENDED, async () => {
    const node = await openBackupNode({
      whileFrozen: async (work) => {
        await write(2, 0, MIB);
        await work();
        await write(3, 0, MIB);
        return true;
      },
    });
    const { vm, write } = await boot(node);
    const backup = await node.backUp(vm);
    expect([backup.wasFrozen, readFileSync(await node.restore(backup, 'disk1.raw'))[0]]).toEqual([true, 2]);
  });

  it('captures all disks at the same instant while the guest writes', MANY_BACKUPS, async () => {
    const node = await openBackupNode();
    const { vm } = await boot(node);
    const offset = MIB / 2;
    for (let round = 0; round < 5; round += 1) {
      let isWriting = true;
      let count = 0;
      const writing = withSpareMonitor(vm.dir, async (qmp) => {
        for (; isWriting; count += 1)
          for (const slot of [0, 1]) await runDiskCommand(qmp, slot, `write -q -P ${count % 256} ${offset} 512`);
      });
      await expect.poll(() => count).toBeGreaterThan(0);
      const backup = await node.backUp(vm).finally(() => {
        isWriting = false;
      });
      await writing;
      const readCounter = async (name: string) => readFileSync(await node.restore(backup, name)).readUInt8(offset);
      const lead = (await readCounter('disk0.raw')) - (await readCounter('disk1.raw'));
      expect((lead + 256) % 256).toBeLessThanOrEqual(1);
    }
  });

  it('reads a large disk correctly while only the start of a chunk is overwritten', EXTENDED, async () => {
    const node = await openBackupNode();
    const { vm, write } = await boot(node);
    // A disk of this size is read in chunks that span several clusters of the scratch file.
    await node.call(vmCalls.resizeDisk, { ...vm, disk: 1, sizeBytes: 65 * 1_024 * MIB });
    const backup = await node.backUp(vm, { during: () => write(2, 0, 512) });
    const path = await node.restore(backup, 'disk1.raw', testVolume('restored'));
    execFileSync('qemu-io', ['-r', '-c', 'read -P 1 0 4M', path]);
  });

  it('tracks the changes for each of the most recent destinations', MANY_BACKUPS, async () => {
    const node = await openBackupNode();
    const { vm, write, backUpAndCompare } = await boot(node);
    for (let index = 0; index <= MAX_TRACKED_DESTINATIONS; index += 1) {
      await node.backUp(vm, { to: `to${index}` });
      await write(10 + index, index * MIB, MIB);
    }
    expect(await backUpAndCompare({ to: 'to3' })).toMatchObject({ isIncremental: true, readBytes: 2 * MIB });
    expect(await backUpAndCompare({ to: 'to1' })).toMatchObject({ isIncremental: true, readBytes: 4 * MIB });
    expect(await backUpAndCompare({ to: 'to0' })).toMatchObject({ isIncremental: false });
  });

  it('reads everything on request, and after a deleted parent, a revert, a resize or a kill', EXTENDED, async () => {
    const node = await openBackupNode();
    const { vm, content, write, backUpAndCompare } = await boot(node);
    await node.backUp(vm);
    const { repository, snapshotId, ...full } = await node.backUp(vm, { isFull: true });
    expect(full.isIncremental).toBe(false);
    expect(full.storedBytes).toBeLessThan(32 * 1_024);

    await node.call(repositoryCalls.forget, { repository, snapshotIds: [snapshotId] });
    expect((await backUpAndCompare()).isIncremental).toBe(false);

    const snapshot = await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true });
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [snapshot] } });
    await write(2, 0, MIB);
    expect((await backUpAndCompare()).isIncremental).toBe(true);
    await node.call(vmCalls.revert, { ...vm, name: 'before', hasMemory: true });
    content.fill(1, 0, MIB);
    expect((await backUpAndCompare()).isIncremental).toBe(false);

    await node.call(vmCalls.resizeDisk, { ...vm, disk: 1, sizeBytes: 40 * MIB });
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: false, files: [{}, { sizeBytes: 40 * MIB }] });

    await node.call(vmCalls.stop, { ...vm, isForced: true, waitMs: 0 });
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: false, wasRunning: false });
  });

  it('keeps the changed blocks across a shutdown, unless the disk changes in the meantime', MANY_BACKUPS, async () => {
    const node = await openBackupNode();
    const { vm, terminal, content, write, backUpAndCompare } = await boot(node);
    const shutDown = () => node.call(vmCalls.stop, { ...vm, isForced: false, waitMs: 30_000 });
    const start = () => node.call(vmCalls.start, vm).then(() => terminal.waitFor(TINY_GREETING));
    const changeOffline = (value: number): void => {
      execFileSync('qemu-io', ['-c', `write -P ${value} 8M 1M`, vm.dataPath]);
      content.fill(value, 8 * MIB, 9 * MIB);
    };
    await node.backUp(vm);
    await write(2, 0, MIB);
    await shutDown();
    await start();
    await write(3, 2 * MIB, MIB);
    await shutDown();
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: true, readBytes: 2 * MIB, wasRunning: false });
    await start();
    await write(4, 0, MIB);
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: true, readBytes: MIB, wasRunning: true });

    await shutDown();
    changeOffline(5);
    expect((await backUpAndCompare()).isIncremental).toBe(false);
    changeOffline(6);
    await start();
    expect((await backUpAndCompare()).isIncremental).toBe(false);
  });

  it('clones a running VM onto the same base image, and copies every disk again after an interruption', async () => {
    const node = await openBackupNode();
    const { vm, content, write } = await boot(node);
    // The copy must not show the data of the base image where the guest has discarded it.
    await withSpareMonitor(vm.dir, (qmp) => runDiskCommand(qmp, 0, 'write -z 0 1M'));
    const disks = vm.spec.disks.map((disk, index) => ({ ...disk, volume: testVolume(`clone${index}.qcow2`) }));
    const [system = '', data = ''] = disks.map(({ volume }) => node.getPath(volume));
    const clone = () => node.call(backupCalls.clone, { id: vm.id, to: { disks } });
    await clone();
    rmSync(system);
    await write(2, DISK_BYTES - 512, 512);
    expect([await clone(), await clone()]).toEqual([{ wasFrozen: false }, { wasFrozen: null }]);
    writeFileSync(join(node.dir, 'expected'), content);
    execFileSync('qemu-img', ['compare', '-F', 'raw', data, join(node.dir, 'expected')]);
    execFileSync('qemu-io', ['-r', '-c', 'read -P 0 0 1M', system]);
    expect(String(execFileSync('qemu-img', ['info', system]))).toContain('backing file: image-tiny@');
    expect(await withSpareMonitor(vm.dir, listLeftovers)).toEqual([]);
  });

  it("clones a running VM as of the freeze of the guest's file systems", async () => {
    const node = await openBackupNode({
      whileFrozen: async (work) => {
        await write(2, 0, MIB);
        await work();
        await write(3, 0, MIB);
        return true;
      },
    });
    const { vm, write } = await boot(node);
    const disks = vm.spec.disks.map((disk, index) => ({ ...disk, volume: testVolume(`clone${index}.qcow2`) }));
    expect(await node.call(backupCalls.clone, { id: vm.id, to: { disks } })).toEqual({ wasFrozen: true });
    execFileSync('qemu-io', ['-r', '-c', 'read -P 2 0 1M', node.getPath(testVolume('clone1.qcow2'))]);
  });

  it('reads a disk again that was changed while it was unplugged', EXTENDED, async () => {
    const node = await openBackupNode();
    const { vm, content, write, backUpAndCompare } = await boot(node);
    await node.backUp(vm);
    await node.call(vmCalls.apply, { ...vm, spec: withDisks(vm.spec, getAllDisks(vm.spec), [0]) });
    await expect(node.backUp(vm)).rejects.toMatchObject({ code: 'CONFLICT' });
    // The tiny test guest releases a disk only when it is reset.
    await node.call(vmCalls.reset, vm);
    await expect.poll(() => spawnSync('qemu-io', ['-c', 'write -P 9 0 1M', vm.dataPath]).status).toBe(0);
    content.fill(9, 0, MIB);
    await node.call(vmCalls.apply, vm);

    expect((await backUpAndCompare({ during: () => write(2, 0, MIB) })).isIncremental).toBe(false);
    expect((await backUpAndCompare()).isIncremental).toBe(true);
  });

  it('skips the holes of a disk and of its base image, and restores a sparse disk', EXTENDED, async () => {
    const node = await openBackupNode();
    const vm = node.createVmWithData(200 * 1_024 * MIB);
    const base = testVolume('image-data@0123456789abcdef.qcow2');
    execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', node.getPath(base), '300M']);
    execFileSync('qemu-io', ['-c', 'write -P 1 100M 2M', '-c', 'write -P 2 299M 1M', node.getPath(base)]);
    execFileSync('qemu-img', ['rebase', '-u', '-b', base.name, '-F', 'qcow2', vm.dataPath]);
    execFileSync('qemu-io', ['-c', 'write -z 100M 1M', '-c', 'write -P 3 400M 1M', vm.dataPath]);
    const stopped = await node.call(vmCalls.define, vm).then(() => node.backUp(vm));
    const running = await node.call(vmCalls.start, vm).then(() => node.backUp(vm));

    for (const backup of [stopped, running]) {
      expect(backup.readBytes).toBeLessThanOrEqual(4 * MIB);
      const path = await node.restore(backup, 'disk1.raw', testVolume(backup.snapshotId));
      execFileSync('qemu-img', ['compare', '-U', path, vm.dataPath]);
      expect(statSync(path).size).toBeLessThan(4 * MIB);
    }
  });
});

describe.skipIf(installedQemu === null || installedRestic === null)('failed VM backups', () => {
  it('keeps the guest writing and the changes tracked when the agent stops during a backup', async () => {
    const node = await openBackupNode();
    const { vm, write, backUpAndCompare } = await boot(node);
    await node.backUp(vm);
    await write(2, 0, MIB);
    let restarted = Promise.resolve();
    const during = async () => {
      restarted = node.restart(async () => {
        expect(await withSpareMonitor(vm.dir, listLeftovers)).not.toEqual([]);
        await write(3, MIB, MIB);
      });
    };
    await expect(node.backUp(vm, { during })).rejects.toThrow();
    await restarted;

    await expect.poll(() => withSpareMonitor(vm.dir, listLeftovers)).toEqual([]);
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: true, readBytes: 2 * MIB });
    expect(await node.status(vm)).toMatchObject({ state: 'running', isRestartNeeded: false });
  });

  it('cleans up after an interruption at every QMP command', EXTENDED, async () => {
    const node = await openBackupNode();
    const { vm, terminal, backUpAndCompare } = await boot(node);
    await node.backUp(vm);
    const scratch = { path: join(node.dir, 'scratch'), maxBytes: MIB, tool: createDiskTool(TEST_SEARCH_PATH) };
    const interruption = new Error('interrupted');
    await withSpareMonitor(vm.dir, async (qmp) => {
      const disks = (await queryBlockNodes(qmp)).filter((entry) => entry['node-name'] === 'disk0');
      for (let limit = 0, remaining = -1; remaining < 0; limit += 1) {
        remaining = limit;
        const run: Qmp['run'] = (command, ...rest) => {
          if (!command.startsWith('query-')) remaining -= 1;
          return remaining < 0 ? Promise.reject(interruption) : qmp.run(command, ...rest);
        };
        const until: Qmp['until'] = (check, options) =>
          qmp.until(() => (remaining < 0 ? Promise.reject(interruption) : check()), options);
        const process = { qmp: { ...qmp, run, until }, dir: vm.dir, signal };
        try {
          for (const disk of disks) await preparePointInTime(process, disk, scratch);
          await startTracking(process.qmp, disks);
          await startPointInTime(process, disks);
          for (const disk of disks) await openPointInTime(process, disk, { hasChanges: false });
          await removePointInTime(process);
        } catch (error) {
          expect(error).toBe(interruption);
        }
        await terminal.type('W', 'disk ');
        await removePointInTime({ qmp, dir: vm.dir });
        expect(await listLeftovers(qmp)).toEqual([]);
      }
    });
    expect((await backUpAndCompare()).isIncremental).toBe(true);
  });

  it('fails the backup, but no write of the guest, when the temporary space runs out', EXTENDED, async ({ skip }) => {
    const node = await openBackupNode();
    const pool = mountSmallPool(node, '64m', skip);
    const { vm, terminal, write, backUpAndCompare } = await boot(node, VERSION_2, 'small');
    await write(2, 0, 16 * MIB);
    await terminal.type('CW', 'disk 1');
    const { repository } = await node.backUp(vm);
    const failure = { code: 'QEMU_FAILED', message: expect.stringContaining('temporary space') };
    await expect(node.backUp(vm, { during: () => write(3, 0, 16 * MIB) })).rejects.toMatchObject(failure);

    const fillPool = async () => {
      expect(() => writeFileSync(join(pool, 'filler'), Buffer.alloc(64 * MIB))).toThrow('ENOSPC');
      await terminal.type('CW', 'disk 2');
    };
    // Either QEMU or the agent's watch of the pool notices the full pool first.
    await expect(node.backUp(vm, { during: fillPool })).rejects.toMatchObject({
      code: expect.stringMatching(/^(?:QEMU_FAILED|POOL_FULL)$/),
      message: expect.stringMatching(/temporary (?:space|files)/),
    });
    expect(await withSpareMonitor(vm.dir, listLeftovers)).toEqual([]);
    expect((await node.call(repositoryCalls.snapshots, { repository })).snapshots).toHaveLength(1);

    // The pool is still full, so this backup takes its temporary space from the local pool.
    expect((await backUpAndCompare({ during: () => write(4, 0, MIB) })).isIncremental).toBe(true);
    expect((await node.status(vm))?.state).toBe('running');
  });

  it('stores nothing when the backup is canceled or the VM is stopped by force', EXTENDED, async () => {
    const node = await openBackupNode();
    const { vm, write, backUpAndCompare } = await boot(node);
    const { repository } = await node.backUp(vm);
    await write(2, 0, MIB);
    const cancel = new AbortController();
    await expect(node.backUp(vm, { signal: cancel.signal, during: async () => cancel.abort() })).rejects.toThrow();
    expect(await backUpAndCompare()).toMatchObject({ isIncremental: true, readBytes: MIB });

    let stopped: Promise<unknown> = Promise.resolve();
    const during = () => {
      stopped = node.call(vmCalls.stop, { ...vm, isForced: true, waitMs: 0 });
      return node.waitForState(vm, 'stopped');
    };
    await expect(node.backUp(vm, { during })).rejects.toThrow();
    await stopped;
    expect((await node.call(repositoryCalls.snapshots, { repository })).snapshots).toHaveLength(2);
  });

  it('creates no volume when a restore lacks space or the file has another size', EXTENDED, async ({ skip }) => {
    const node = await openBackupNode();
    const pool = mountSmallPool(node, '19m', skip);
    const backup = await node.backUp((await boot(node)).vm);
    const volume = testVolume('restored', 'qcow2', 'small');
    await expect(node.restore(backup, 'disk1.raw', volume)).rejects.toMatchObject({ code: 'POOL_FULL' });
    for (const sizeBytes of [MIB / 2, 2 * MIB])
      await expect(
        node.restore({ ...backup, files: [{ name: 'disk0.raw', sizeBytes }] }, 'disk0.raw', volume),
      ).rejects.toMatchObject({ code: 'REPOSITORY_CORRUPT' });
    expect(readdirSync(pool)).toEqual([]);
  });
});
