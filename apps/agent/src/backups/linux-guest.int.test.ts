// Backs up a Linux guest that has many disk requests in progress while QEMU's block nodes are added and removed.
// @module-tag extended

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { installedRestic } from '@quorate/restic/testing/installed';
import { expect, it } from 'vitest';
import { openBackupNode } from '../testing/backup-node';

const LINUX_IMAGE = join(import.meta.dirname, '../../../../.quorate/tools/tiny-linux.qcow2');
const DISK_MIB = 8;
const canRun = installedQemu !== null && installedRestic !== null && existsSync(LINUX_IMAGE);

it.runIf(canRun)('creates consistent backups of a guest that writes continuously', { timeout: 300_000 }, async () => {
  const node = await openBackupNode();
  const vm = node.createVmWithData(2 * DISK_MIB * MIB, { hardwareVersion: 2, memoryBytes: 192 * MIB });
  execFileSync('qemu-img', ['convert', '-O', 'qcow2', LINUX_IMAGE, vm.disk]);
  await node.call(vmCalls.start, vm);
  const terminal = await node.serial(vm);
  await expect.poll(terminal.text, { timeout: 150_000 }).toContain('login: ');
  await terminal.type('root\n', '# ');
  // One process overwrites the first half of the disk in order, with a higher byte in each pass. Another adds load.
  const fill = 'head -c 65536 /dev/zero | tr "\\0" "\\\\$(printf %o $((i % 256)))" >/tmp/b';
  const pass = `cat $(yes /tmp/b | head -${16 * DISK_MIB}) | dd of=/dev/vdb bs=64k iflag=fullblock oflag=direct`;
  const load = `dd if=/dev/zero of=/dev/vdb bs=1M seek=${DISK_MIB} count=${DISK_MIB} conv=fsync`;
  await terminal.type(`while ${load}; do :; done 2>/dev/null &\n`, '# ');
  await terminal.type(`i=1; while ${fill}; ${pass} 2>/dev/null; do echo pass$((i++)); done\n`, 'pass1');

  const seen = new Set<number>();
  for (let round = 0; round < 15; round += 1) {
    const backup = await node.backUp(vm);
    expect(backup.isIncremental).toBe(round > 0);
    const disk = readFileSync(await node.restore(backup, 'disk1.raw')).subarray(0, DISK_MIB * MIB);
    const current = disk.readUInt8(0);
    const previous = (current + 255) % 256;
    const position = disk.includes(previous) ? disk.indexOf(previous) : disk.length;
    expect(disk.equals(Buffer.alloc(disk.length, previous).fill(current, 0, position))).toBe(true);
    seen.add(current);
  }
  expect(seen.size).toBeGreaterThan(2);
  // The loop ends at the first failed write.
  const { length } = terminal.text();
  await expect.poll(() => terminal.text().slice(length), { timeout: 45_000 }).toContain('pass');
});
