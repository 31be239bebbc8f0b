// Tests an instant restore with an unavailable backup, a host reboot, and a failing disk.

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  copyFileSync,
  fstatSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { backupDiskFile } from '@quorate/core/vm-backups/backup-calls';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { untilAborted } from '@quorate/kit/abort';
import { FILES } from '@quorate/qemu/arguments';
import { startNbdServer } from '@quorate/qemu/backup/nbd-server';
import { hasRestoreBacking, RESTORE_BACKING } from '@quorate/qemu/disk-header';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { installedQemu, TEST_SEARCH_PATH } from '@quorate/qemu/testing/installed';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { findQemusUnder, killQemusUnder, openTestNode, signal } from '../testing/test-node';
import { WAITING_FOR_BACKUP } from './restore-state';
import type { VmService } from './service';

const SIZE_BYTES = 2 ** 20;

/** Defines a VM that is being restored. While `source.isStalled` is true, a read of the backup's end never finishes. */
const defineRestoringVm = async ({ isCached = false } = {}) => {
  let service: VmService | undefined;
  const node = await openTestNode({}, async (_, vms) => {
    service = vms;
  });
  if (isCached) {
    // Disks on tmpfs do not use direct I/O.
    const pool = mkdtempSync('/dev/shm/quorate-pool-');
    onTestFinished(() => rmSync(pool, { recursive: true, force: true }));
    symlinkSync(pool, join(node.dir, 'local'));
  }
  const restore = { id: randomUUID(), backup: randomUUID(), slots: [0] };
  const vm = node.createVm({ restore });
  rmSync(vm.disk);
  const file = { format: 'qcow2', sizeBytes: SIZE_BYTES, base: RESTORE_BACKING, clusterBytes: 65_536 } as const;
  await createDiskTool(TEST_SEARCH_PATH).create({ ...file, path: vm.disk }, signal);
  const content = Buffer.concat([tinyGuestImage()], SIZE_BYTES);
  const source = { isStalled: true, openReads: 0 };
  const read = async (target: Buffer, offset: number, readSignal: AbortSignal) => {
    if (source.isStalled && offset + target.length === SIZE_BYTES) {
      source.openReads += 1;
      await untilAborted(readSignal);
      source.openReads -= 1;
    }
    content.copy(target, 0, offset, offset + target.length);
  };
  const disk = { sizeBytes: SIZE_BYTES, extents: [{ offset: 0, length: SIZE_BYTES }], read };
  const serve = async ({ socketPath }: { readonly socketPath: string }) => ({
    close: await startNbdServer(socketPath, new Map([[backupDiskFile(0), disk]])),
  });
  const copy = async () => service?.restores.copy({ id: vm.id, restoreId: restore.id }, serve, signal);

  await node.call(vmCalls.define, vm);
  return { node, vm, source, copy };
};

/** Boots a VM from a backup, pauses QEMU while a read of the copy is open, and restarts the agent. */
const blockQemu = async () => {
  const { node, vm, source, copy } = await defineRestoringVm();
  const interrupted = copy().catch(() => undefined);
  const { pid } = await node.call(vmCalls.start, vm);
  await expect.poll(() => source.openReads).toBeGreaterThan(0);
  // The guest's boot may have blocked QEMU already, and then QEMU pauses when the backup returns.
  const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
  void qmp.run('stop', {}, { timeoutMs: null }).catch(() => undefined);
  await expect.poll(() => node.status(vm), { timeout: 40_000 }).toMatchObject({ detail: WAITING_FOR_BACKUP });
  await node.restart(() => interrupted);
  source.isStalled = false;
  return { node, vm, pid, copy };
};

describe.skipIf(installedQemu === null)('a VM whose QEMU waits for its backup', { timeout: 120_000 }, () => {
  it('keeps its state, names the cause, and continues when the backup returns', async () => {
    const { node, vm, pid, copy } = await blockQemu();
    expect(await node.status(vm)).toMatchObject({ state: 'running', pid, detail: WAITING_FOR_BACKUP });
    await expect(node.call(vmCalls.reset, vm)).rejects.toThrow(WAITING_FOR_BACKUP);
    await copy();
    await expect.poll(() => node.status(vm)).toMatchObject({ state: 'paused', pid, detail: null });
    expect(await node.call(vmCalls.resume, vm)).toMatchObject({ state: 'running', pid });
  });

  it('accepts a repeated start, and can be powered off', async () => {
    const { node, vm, pid } = await blockQemu();
    expect(await node.call(vmCalls.start, vm)).toMatchObject({ state: 'running', pid });
    expect(await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true })).toMatchObject({ state: 'stopped' });
    expect(findQemusUnder(node.dir)).toEqual([]);
  });
});

describe.skipIf(installedQemu === null)('a host reboot during the copy', { timeout: 120_000 }, () => {
  it('starts the other VMs first, and starts the VM when its backup returns after the last retry', async () => {
    const { node, vm, source, copy } = await defineRestoringVm();
    const later = await node.boot({ name: 'later', startOrder: vm.spec.startOrder + 1 });
    const broken = await node.boot({ name: 'broken', startOrder: vm.spec.startOrder + 2 });
    const interrupted = copy().catch(() => undefined);
    await node.call(vmCalls.start, vm);
    await expect.poll(() => source.openReads).toBeGreaterThan(0);
    await node.restart(async () => {
      killQemusUnder(node.dir);
      await interrupted;
      await expect.poll(() => findQemusUnder(node.dir)).toEqual([]);
      rmSync(broken.disk);
      writeFileSync(join(node.dir, 'boot'), 'second');
    });
    const waiting = { state: 'starting', pid: null, detail: expect.stringContaining('when its backup is available') };
    await node.waitForState(later, 'running');
    expect(await node.status(vm)).toMatchObject(waiting);

    // The VM without a disk shows that the time for retries has ended. That time starts with its first failed start.
    await expect.poll(() => node.status(broken)).toMatchObject({ detail: expect.stringContaining('(retrying)') });
    const now = performance.now.bind(performance);
    const spy = vi.spyOn(performance, 'now').mockImplementation(() => now() + 3_600_000);
    onTestFinished(() => spy.mockRestore());
    await expect.poll(() => node.status(broken), { timeout: 40_000 }).toMatchObject({ state: 'crashed' });
    expect(await node.status(vm)).toMatchObject(waiting);

    // The end of the backup is still stalled, so the VM starts with an incomplete disk.
    void copy().catch(() => undefined);
    await expect.poll(() => node.status(vm), { timeout: 40_000 }).toMatchObject({ state: 'running' });
    expect(await hasRestoreBacking(vm.disk)).toBe(true);
  });
});

describe.skipIf(installedQemu === null)('a restore into the page cache', { timeout: 120_000 }, () => {
  it.for(['stopped', 'running'])('ignores tables that are only in the cache while the VM is %s', async (state) => {
    // This `dd` simulates the removal from the cache, after which the file has the content that reached the disk.
    const dir = mkdtempSync(join(tmpdir(), 'quorate-page-cache-'));
    onTestFinished(() => {
      vi.unstubAllEnvs();
      rmSync(dir, { recursive: true, force: true });
    });
    writeFileSync(join(dir, 'dd'), `#!/bin/sh\ncat ${dir}/durable > ${dir}/disk\n`, { mode: 0o755 });
    vi.stubEnv('PATH', `${dir}:${TEST_SEARCH_PATH}`);
    const { node, vm, source, copy } = await defineRestoringVm({ isCached: true });
    source.isStalled = false;
    copyFileSync(vm.disk, join(dir, 'durable'));
    symlinkSync(vm.disk, join(dir, 'disk'));
    const image = { driver: 'qcow2', backing: null, file: { driver: 'file', filename: vm.disk } };
    execFileSync('qemu-io', ['-c', 'write -P 0 0 64k', `json:${JSON.stringify(image)}`]);

    // A start holds the VM's lock until the backup is served, so the guest's process opens the disk first.
    const started = state === 'running' ? node.call(vmCalls.start, vm) : null;
    if (started !== null) await node.waitForState(vm, 'starting');
    await Promise.all([started, copy()]);
    execFileSync('qemu-img', ['convert', '-U', '-f', 'qcow2', '-O', 'raw', vm.disk, join(dir, 'raw')]);
    expect(readFileSync(join(dir, 'raw')).subarray(0, 512)).toEqual(tinyGuestImage().subarray(0, 512));
  });

  it('never completes after an I/O error, although later syncs succeed', async () => {
    const { node, vm, source, copy } = await defineRestoringVm({ isCached: true });
    source.isStalled = false;
    const file = await open(vm.disk);
    const prototype: FileHandle = Object.getPrototypeOf(file);
    await file.close();
    const { sync } = prototype;
    const spy = vi.spyOn(prototype, 'sync');
    spy.mockImplementation(async function (this: FileHandle) {
      if (fstatSync(this.fd).ino !== statSync(vm.disk).ino) return sync.call(this);
      // Linux reports a failed write-back only once.
      spy.mockRestore();
      throw Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO' });
    });
    onTestFinished(() => spy.mockRestore());

    for (let round = 0; round < 2; round += 1) {
      const interrupted = copy().catch(() => undefined);
      await expect.poll(async () => (await node.status(vm))?.restore?.state, { timeout: 40_000 }).toBe('failed');
      await node.restart(() => interrupted);
      expect(await hasRestoreBacking(vm.disk)).toBe(true);
    }
  });
});
