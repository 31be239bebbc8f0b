import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readDiskActivity } from './disk-waits';
import { buildDiskDevices, buildIoThreadArguments, buildRootPorts } from './hardware/devices';
import { deviceOption } from './hardware/options';
import { openQmp } from './qmp';
import { connectSocket } from './sockets';
import { installedQemu, TEST_SEARCH_PATH } from './testing/installed';
import { TINY_GREETING, tinyGuestImage } from './tiny-guest';

const POLL = { timeout: 60_000 };

describe.skipIf(installedQemu === null)('readDiskActivity', () => {
  it.each([
    ['virtio', 0],
    ['scsi', 0],
    ['sata', 1],
    ['sata', 5],
  ] as const)('sees the write that a %s disk in slot %i has not completed', async (bus, slot) => {
    const cwd = await mkdtemp(join(tmpdir(), 'quorate-disk-waits-'));
    onTestFinished(() => rm(cwd, { recursive: true, force: true }));
    const start = async (program: string, args: string[], socket: string) => {
      const child = spawn(program, args, { cwd, env: { PATH: TEST_SEARCH_PATH } });
      onTestFinished(() => void child.kill('SIGKILL'));
      await expect.poll(() => existsSync(join(cwd, socket)), POLL).toBe(true);
      return child;
    };
    await writeFile(join(cwd, 'disk'), tinyGuestImage());
    const storage = await start('qemu-nbd', ['--format=raw', `--socket=${cwd}/nbd`, 'disk'], 'nbd');
    const volume = { pool: { name: 'pool', type: 'dir', path: cwd }, name: 'disk', format: 'raw' } as const;
    const disk = { slot, bus, volume, sizeBytes: 2 ** 20, image: null, hasIoThread: true };
    const args = [
      ...'-M q35 -smp 2 -nodefaults -display none -serial stdio -qmp unix:qmp,server=on,wait=off'.split(' '),
      ...['-blockdev', `nbd,node-name=disk${slot},server.type=unix,server.path=nbd`, ...buildIoThreadArguments()],
      ...['-device', 'ich9-ahci,id=sata0,addr=a'],
      ...[...buildRootPorts().slice(0, 1), ...buildDiskDevices({}, disk)].flatMap(deviceOption),
    ];
    const guest = await start(installedQemu?.system ?? '', args, 'qmp');
    let output = '';
    guest.stdout.on('data', (data) => {
      output += data;
    });
    const qmp = openQmp(await connectSocket(join(cwd, 'qmp')));
    onTestFinished(qmp.close);
    const read = async () => (await readDiskActivity(qmp, { slots: [slot, 9], cpus: 2 }))[0];
    await expect.poll(() => output, POLL).toContain(TINY_GREETING);
    const idle = await read();
    expect(idle).toMatchObject({ slot, hasOpenRequests: false });

    storage.kill('SIGSTOP');
    guest.stdin.write('W');
    await expect.poll(read, POLL).toEqual({ ...idle, hasOpenRequests: true });
    storage.kill('SIGCONT');
    await expect.poll(read, POLL).toMatchObject({ hasOpenRequests: false, bytes: (idle?.bytes ?? 0) + 512 });
    expect((await read())?.totalMs).toBeGreaterThan(idle?.totalMs ?? 0);
  });
});
