// Boots Debian from a SCSI disk, and changes QEMU's block nodes while the guest writes to a SCSI and a virtio disk.
// With QEMU 10, those disks are in an I/O thread.

import { execFileSync, spawn } from 'node:child_process';
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAllDisks, withDisks } from '@quorate/core/vms/vm-disks';
import { cancelOutgoingMigration, mirrorDisks, outgoingSocketName } from '@quorate/qemu/migration';
import { installedDiskIo } from '@quorate/qemu/testing/disk-io';
import { withSpareMonitor } from '@quorate/qemu/testing/guest-writes';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { installedRestic } from '@quorate/restic/testing/installed';
import { expect, it, onTestFinished } from 'vitest';
import { openBackupNode, testVolume } from '../../testing/backup-node';
import { signal } from '../../testing/test-node';

type Node = Awaited<ReturnType<typeof openBackupNode>>;

const IMAGE = join(import.meta.dirname, '../../../../../.quorate/tools/debian-guest.qcow2');
const DATA_BYTES = 16 * MIB;
const ROUNDS = 8;
const SMBIOS_UUID = '0f8fad5b-d9cb-469f-a165-70867728950e';
const LONG_SERIAL = '0123456789abcdef-0123456789abcdef.01';
const BY_ID = '/dev/disk/by-id';
const DATA_DISKS = [
  { slot: 2, bus: 'scsi', serial: LONG_SERIAL, path: `${BY_ID}/scsi-0QEMU_QEMU_HARDDISK_${LONG_SERIAL}` },
  { slot: 3, bus: 'virtio', serial: 'data', path: `${BY_ID}/virtio-data` },
] as const;
/** Replaces systemd, which needs minutes under emulation. */
const INIT = `#!/bin/sh
export PATH=/usr/sbin:/usr/bin PS1=shell-ready
for mount in proc:/proc sysfs:/sys devtmpfs:/dev tmpfs:/run; do mount -t \${mount%:*} none \${mount#*:}; done
/lib/systemd/systemd-udevd --daemon
udevadm trigger --subsystem-match=block --action=add
exec sh -i </dev/ttyS0 >/dev/ttyS0 2>&1
`;
/** The offset of the root file system is set in scripts/debian-guest/build.sh. */
const COPY_IMAGE = `qemu-img convert -O raw "$0" raw &&
  printf 'cd /usr/sbin\\nrm init\\nwrite init init\\n' | debugfs -w -f - 'raw?offset=33554432' &&
  qemu-img convert -f raw -O qcow2 raw "$1" && rm raw`;
const canRun = installedQemu !== null && installedRestic !== null && existsSync(IMAGE);

/** Starts a VM with the tiny guest in slot 0 and Debian in slot 1. `run` runs a command and waits for its success. */
const bootDebian = async (node: Node) => {
  const created = node.createVm({ memoryBytes: 512 * MIB, smbiosUuid: SMBIOS_UUID, bootOrder: ['disk1', 'disk'] });
  const volume = testVolume('debian.qcow2');
  writeFileSync(join(node.dir, 'init'), INIT, { mode: 0o755 });
  execFileSync('sh', ['-c', COPY_IMAGE, IMAGE, node.getPath(volume)], { cwd: node.dir, stdio: 'pipe' });
  const system = { volume, sizeBytes: 2 ** 30, image: null, bus: 'scsi', serial: 'drive-scsi0' } as const;
  const spec: VmSpec = { ...created.spec, disks: [...created.spec.disks, system] };
  const vm = { ...created, spec };
  await node.call(vmCalls.start, vm);
  const terminal = await node.serial(vm);
  await expect.poll(terminal.text, { timeout: 400_000 }).toContain('shell-ready');
  // The arithmetic keeps the echo of the command from matching.
  return { vm, run: (command: string) => terminal.type(`${command} && echo ok$((1+1))\n`, 'ok2') };
};

/** Mirrors the data disks as a live migration does, and then cancels the migration. */
const mirrorAndCancel = async (dir: string): Promise<void> => {
  const disks = DATA_DISKS.map(({ slot }) => slot);
  for (const slot of disks) {
    const socket = outgoingSocketName(slot);
    const args = [
      '--persistent',
      '-x',
      `disk${slot}`,
      '-k',
      `/proc/self/cwd/${socket}`,
      '--image-opts',
      'driver=null-co,size=16M',
    ];
    rmSync(join(dir, socket), { force: true });
    const server = spawn('qemu-nbd', args, { cwd: dir, stdio: 'ignore' });
    onTestFinished(() => void server.kill('SIGKILL'));
    await expect.poll(() => existsSync(join(dir, socket))).toBe(true);
    chmodSync(join(dir, socket), 0o666);
  }
  await withSpareMonitor(dir, async (qmp) => {
    await mirrorDisks(qmp, { disks, isDirect: false, bytesPerSecond: 0, signal, onProgress: () => undefined });
    await cancelOutgoingMigration(qmp, signal);
  });
};

it.runIf(canRun)('runs Linux on SCSI disks that are changed during writes', { timeout: 900_000 }, async () => {
  const node = await openBackupNode();
  const { vm, run } = await bootDebian(node);
  const root = `${BY_ID}/scsi-0QEMU_QEMU_HARDDISK_drive-scsi0`;
  await run(`udevadm wait ${root} && findmnt -no SOURCE / | grep $(realpath ${root})`);
  await run(`grep -x ${SMBIOS_UUID} /sys/class/dmi/id/product_uuid`);

  const added = DATA_DISKS.map(({ slot, bus, serial }) => {
    const volume = testVolume(`data${slot}.qcow2`);
    execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', node.getPath(volume), String(DATA_BYTES)]);
    return { slot, bus, serial, volume, sizeBytes: DATA_BYTES, image: null, limits: { iops: 100_000 } };
  });
  const attach = (slots: number[]) => ({ ...vm, spec: withDisks(vm.spec, [...getAllDisks(vm.spec), ...added], slots) });
  const full = attach([0, 1, 2, 3]);
  await node.call(vmCalls.apply, full);
  const getIoThread = (path: string) =>
    withSpareMonitor(vm.dir, (qmp) => qmp.run('qom-get', { path, property: 'iothread' }));
  for (const { slot, path } of DATA_DISKS) {
    expect(await getIoThread(`disk-device${slot}`)).toBe(installedDiskIo?.ioThreadFailure ? '' : '/objects/disk-io');
    await run(`udevadm wait ${path} && echo marker${slot} | dd of=${path} conv=fsync`);
    const write = `dd if=/dev/zero of=${path} bs=64k seek=16 count=240 conv=fsync,nocreat`;
    await run(
      `( (while [ ! -e /run/stop ]; do ${write} || touch /run/failed; done; touch /run/done${slot}) 2>/dev/null & )`,
    );
  }

  for (let round = 0; round < ROUNDS; round += 1) {
    const backup = await node.backUp(full);
    expect(readFileSync(await node.restore(backup, 'disk2.raw'), 'latin1')).toMatch(/^marker2/);
    const snapshot = await node.call(vmCalls.snapshot, { ...vm, name: 'test', hasMemory: false });
    expect(snapshot.disks).toContainEqual({ slot: 2, bus: 'scsi', serial: LONG_SERIAL });
    await node.call(vmCalls.deleteSnapshot, { ...vm, name: 'test' });
    await mirrorAndCancel(vm.dir);
  }
  await node.call(vmCalls.resizeDisk, { ...vm, disk: 2, sizeBytes: 2 * DATA_BYTES });
  await run('touch /run/stop; until [ -e /run/done2 -a -e /run/done3 ]; do sleep 1; done; [ ! -e /run/failed ]');
  const [{ path }] = DATA_DISKS;
  await run(`until [ $(blockdev --getsize64 ${path}) = ${2 * DATA_BYTES} ]; do sleep 1; done`);

  await node.call(vmCalls.apply, attach([0, 1, 3]));
  await expect.poll(() => node.status(vm), { timeout: 60_000 }).toMatchObject({ isRestartNeeded: false });
  await run(`udevadm wait --removed ${path}`);
  await node.call(vmCalls.apply, full);
  await run(`udevadm wait ${path} && head -c 7 ${path} | grep marker2`);

  // With io_uring, a request that outlives its process keeps the disk locked.
  await run(`( (while :; do dd if=/dev/zero of=${path} bs=1M count=16 oflag=direct; done) 2>/dev/null & ); sleep 1`);
  process.kill((await node.status(vm))?.pid ?? Number.NaN, 'SIGKILL');
  await node.waitForState(vm, 'crashed');
  expect(await node.call(vmCalls.start, full)).toMatchObject({ state: 'running' });
});
