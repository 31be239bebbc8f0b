/** Tests an instant restore into a pool that needs a restore map, with real QEMU processes and a real repository. */

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { MIB } from '@quorate/core/units';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { createLatch } from '@quorate/kit/abort';
import { FILES } from '@quorate/qemu/arguments';
import * as nbd from '@quorate/qemu/backup/nbd-server';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { openPoolNode } from './pool-suite';
import { createSpec, killQemusUnder, signal } from './test-node';

type Node = Awaited<ReturnType<typeof openPoolNode>>;

/** The disk ends with a partial cluster. */
const SIZE_BYTES = 24 * MIB + 4_096;
const HALF_BYTES = 16 * MIB;
const POLL = { timeout: 45_000, interval: 100 };
const DEVICE = '/machine/peripheral/disk-device0/virtio-backend';

/** Prepares the restore of a disk with a hole from 8 to 12 MiB. `source.atHalf` precedes each read after 16 MiB. */
const prepareRestore = async (node: Node) => {
  const { call, driver, newVolume } = node;
  const expected = Buffer.alloc(SIZE_BYTES, 7).fill(0, 8 * MIB, 12 * MIB);
  tinyGuestImage().copy(expected);
  const defineVm = async (volume = newVolume('raw'), overrides = {}) => {
    const disks = [{ volume, sizeBytes: SIZE_BYTES, image: null }];
    const spec = createSpec({ hardwareVersion: 2, disks, ...overrides }, node.pool.name);
    const vm = { id: spec.id, fence: '1', spec, volume };
    await call(vmCalls.define, vm);
    return vm;
  };
  const original = await defineVm();
  await driver.create(original.volume.name, (path) => writeFile(path, expected));
  const destination = { kind: 'pool', pool: { name: 'local', type: 'dir', path: null }, name: 'backups' } as const;
  const repository = { destination, password: 'p'.repeat(43) };
  await call(repositoryCalls.init, { repository, create: true });
  const backUp = ({ id }: { readonly id: string }) =>
    call(backupCalls.create, { id, repository, slots: [0], manifest: '{}', timeMs: Date.now(), tags: [] });
  const snapshot = { repository, snapshotId: (await backUp(original)).snapshotId };
  const volume = newVolume();
  await call(backupCalls.prepareRestore, {
    ...snapshot,
    files: [{ name: 'disk0.raw', sizeBytes: SIZE_BYTES, volume }],
  });
  const restore = { id: randomUUID(), backup: randomUUID(), slots: [0] };
  const vm = await defineVm(volume, { restore });
  const target = { id: vm.id, restoreId: restore.id };

  const source = {
    atHalf: async (_: AbortSignal): Promise<unknown> => Promise.reject(new Error('held back')),
    count: 0,
  };
  const { startNbdServer } = nbd;
  const spy = vi.spyOn(nbd, 'startNbdServer').mockImplementation((path, exports) => {
    const disk = exports.get('disk0.raw') as nbd.NbdExport;
    const read: nbd.NbdExport['read'] = async (data, offset, readSignal) => {
      if (offset === HALF_BYTES) {
        source.count += 1;
        await source.atHalf(readSignal);
      }
      await disk.read(data, offset, readSignal);
    };
    return startNbdServer(path, new Map([['disk0.raw', { ...disk, read }]]));
  });
  onTestFinished(() => spy.mockRestore());

  /** Sends a request through the guest's disk device, and flushes it. Without `fill`, no change is expected. */
  const request = async (command: string, { at, bytes, fill }: { at: number; bytes: number; fill?: number }) => {
    const qmp = openQmp(await connectSocket(join(node.dir, 'vms', vm.id, FILES.spareMonitor)));
    for (const line of [`${command} -q ${at} ${bytes}`, 'flush'])
      expect(await qmp.run('human-monitor-command', { 'command-line': `qemu-io -d ${DEVICE} "${line}"` })).toBe('');
    qmp.close();
    if (fill !== undefined) expected.fill(fill, at, at + bytes);
  };
  const findDifference = async (): Promise<number> => {
    const to = { path: join(node.dir, 'actual.raw'), format: 'raw' } as const;
    await node.tool.convert({ from: node.locate(volume), to, base: null }, { signal });
    const actual = await readFile(to.path);
    expect(actual.length).toBe(SIZE_BYTES);
    // The guest keeps its counter in the second sector.
    return actual.findIndex((byte, offset) => offset >= 1_024 && byte !== expected[offset]);
  };
  return {
    ...{ vm, source, backUp, request, findDifference },
    write: (at: number) => request('write -P 9', { at, bytes: 4_096, fill: 9 }),
    copy: () => call(backupCalls.copyRestore, { ...snapshot, ...target }),
    finish: () => call(backupCalls.awaitRestore, { ...target, problem: null }),
    listImages: async () => (await driver.names()).filter((name) => name.includes(volume.name)),
  };
};

export const testRestores = (open: () => Promise<Node>): void => {
  it('keeps writes and zeros across a crash halfway, and leaves the running guest an ordinary disk', async () => {
    const node = await open();
    const { vm, source, backUp, request, findDifference, write, copy, finish, listImages } = await prepareRestore(node);
    const copied = copy();
    await (await node.boot(vm)).type('CCW', 'disk 2');
    await expect.poll(() => source.count, POLL).toBeGreaterThan(0);
    // Each kind of request goes to copied data, to a hole and to data that is not copied yet.
    for (const at of [2 * MIB, 9 * MIB, 18 * MIB]) {
      await write(at + 8_192);
      await request('write -z -u', { at: at + MIB, bytes: MIB, fill: 0 });
      await request('discard', { at: at + 2 * MIB, bytes: MIB });
    }
    await request('write -z', { at: 24 * MIB, bytes: 4_096, fill: 0 });
    killQemusUnder(node.dir);
    await expect.poll(async () => (await node.call(vmCalls.list, { ids: [vm.id] })).vms[0]?.pid, POLL).toBeNull();
    const { path } = node.locate(vm.volume);
    expect(() => execFileSync('qemu-img', ['info', '-f', 'raw', path], { stdio: 'pipe' })).toThrow('No such file');
    expect(await node.call(volumeCalls.inspect, vm)).toMatchObject({ virtualBytes: SIZE_BYTES });

    const terminal = await node.boot(vm);
    await terminal.type('D', 'disk 2');
    source.atHalf = async () => undefined;
    await copied;
    await write(22 * MIB);
    expect(await finish()).toEqual({ isComplete: true });
    expect(await listImages()).toEqual([vm.volume.name]);
    await write(23 * MIB);
    await request('discard', { at: 12 * MIB, bytes: 4 * MIB, fill: 0 });
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, restore: undefined } });
    await node.call(vmCalls.snapshot, { ...vm, name: 'after' });
    await backUp(vm);
    await terminal.type('CW', 'disk 1');
    await node.stop(vm);
    expect(await findDifference()).toBe(-1);
  });

  it("fences the copy of a stopped VM, so that it cannot overwrite the writes of the VM's next host", async () => {
    const [node, other] = await Promise.all([open(), open()]);
    const { vm, source, findDifference, copy, finish } = await prepareRestore(node);
    const thaw = createLatch<null>();
    source.atHalf = thaw.wait;
    const copied = copy();
    await expect.poll(() => source.count, POLL).toBe(1);
    await expect(other.fencing.fence(vm.spec, async () => undefined)).rejects.toMatchObject({ code: 'IN_USE' });
    await other.fencing.fence({ ...vm.spec, ha: true }, async () => undefined);
    thaw.resolve(null);
    // The fenced process fails, and another process has to read the same data again.
    await copied;
    expect(source.count).toBe(2);
    expect(await finish()).toEqual({ isComplete: true });
    expect(await findDifference()).toBe(-1);
  });

  it('removes both images of an incomplete disk', async () => {
    const node = await open();
    const { vm, listImages } = await prepareRestore(node);
    expect(await listImages()).toHaveLength(2);
    await node.call(volumeCalls.remove, vm);
    expect(await listImages()).toEqual([]);
  });
};
