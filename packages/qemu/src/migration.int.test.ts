// Tests that a live migration between two real QEMU processes carries the dirty bitmaps of backups.

import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { expect, it, onTestFinished, vi } from 'vitest';
import { commitTracking, queryBlockNodes, removeTemporaryBitmaps, startTracking } from './backup/bitmaps';
import {
  EXPORT_DIR,
  EXPORT_SOCKET,
  mirrorDisks,
  outgoingSocketName,
  prepareIncomingMigration,
  receiveGuest,
  sendGuest,
} from './migration';
import { openQmp, type Qmp } from './qmp';
import { connectSocket } from './sockets';
import { runDiskCommand } from './testing/guest-writes';
import { installedQemu } from './testing/installed';

const { signal } = new AbortController();

const startQemu = async (dir: string, name: string, args: readonly string[]): Promise<Qmp> => {
  const common = '-nodefaults -display none -S -m 16M -device virtio-blk,drive=disk0'.split(' ');
  const monitor = ['-qmp', `unix:${name},server=on,wait=off`];
  const child = spawn(installedQemu?.system ?? '', [...common, ...monitor, ...args], { cwd: dir, stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return openQmp(await vi.waitFor(() => connectSocket(join(dir, name)), { timeout: 30_000 }));
};

const write = (qmp: Qmp, offset: string) => runDiskCommand(qmp, 0, `write -q ${offset} 1M`);

// The bitmaps of the large disk make QEMU overestimate the pause.
it.skipIf(installedQemu === null).for([
  { storage: 'shared', size: '2T', disks: [] },
  { storage: 'copied', size: '64M', disks: [0] },
])('keeps the changed blocks of a $storage disk', { tags: ['extended'] }, async ({ storage, size, disks }) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-migration-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  for (const file of ['shared', 'copied'])
    execFileSync(installedQemu?.img ?? '', ['create', '-q', '-f', 'qcow2', join(dir, file), size]);
  mkdirSync(join(dir, EXPORT_DIR));
  symlinkSync(EXPORT_SOCKET, join(dir, outgoingSocketName(0)));
  const open = (file: string) => ['-blockdev', `driver=qcow2,node-name=disk0,file.driver=file,file.filename=${file}`];
  const source = await startQemu(dir, 'source', open('shared'));
  const target = await startQemu(dir, 'target', [...open(storage), '-incoming', `unix:${outgoingSocketName(null)}`]);
  const findDisk = async (qmp: Qmp) => (await queryBlockNodes(qmp)).filter((node) => node['node-name'] === 'disk0');
  await write(source, '8M');
  await startTracking(source, await findDisk(source));
  await commitTracking(source, await findDisk(source), { destination: 'nas', snapshotId: 'a'.repeat(64) });
  await removeTemporaryBitmaps(source, await findDisk(source));
  await write(source, '1M');

  const options = { disks, isDirect: false, bytesPerSecond: 0, signal, onProgress: () => undefined };
  await prepareIncomingMigration(target, options);
  await mirrorDisks(source, options);
  await write(source, '2M');
  await sendGuest(source, { ...options, keepsBitmaps: true });
  await receiveGuest(target, options);
  await target.run('cont');
  await write(target, '3M');
  const name = `backup:1:nas:${'a'.repeat(64)}`;
  const bitmap = expect.objectContaining({ name, recording: true, busy: false, count: 3 * MIB });
  expect(await target.run('query-named-block-nodes', { flat: true })).toContainEqual(
    expect.objectContaining({ 'dirty-bitmaps': expect.arrayContaining([bitmap]) }),
  );
});
