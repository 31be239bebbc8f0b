// Tests `quorate backup files` against the daemon's admin socket with fake files.

import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVmBackups } from '@quorate/daemon/api/testing/fake-storage';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runCommand } from './testing/run-command';

const serve = async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-'));
  const services = fakeServices({ vmBackups: fakeVmBackups(true) });
  const local = { restart: () => undefined, state: () => ({}) as never };
  const socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
  await socket.listen(join(dir, 's'));
  onTestFinished(async () => {
    await socket.close({ graceMs: 100 });
    await rm(dir, { recursive: true, force: true });
  });
  const quorate = (verb: string, ...args: string[]) =>
    runCommand(['--socket', join(dir, 's'), 'backup', 'files', verb, 'backup000002', ...args]);
  return { dir, services, quorate };
};

it('waits until the backup is open, and lists its file systems and all pages of a directory', async () => {
  const { quorate } = await serve();
  const { out, err } = await quorate('list');
  expect(err).toContain('Opening the backup');
  expect(out).toMatch(/\/disk0p1 +ext4 +root.*disk1 is encrypted with LUKS/s);
  expect(JSON.parse((await quorate('list', '/disk0p1/mail', '--all', '--json')).out).files).toHaveLength(250);
});

it('downloads a file, but does not overwrite a file or keep an incomplete download', async () => {
  const { dir, services, quorate } = await serve();
  const download = (name: string) => quorate('download', '/disk0p1/etc/hosts', '--to', join(dir, name));
  await download('hosts');
  expect(await readFile(join(dir, 'hosts'), 'utf8')).toBe('127.0.0.1 localhost\n');
  expect((await download('hosts')).err).toContain('already exists');
  const content = async function* () {
    yield Buffer.from('partial');
    throw new Error('the node failed');
  };
  vi.spyOn(services.vmBackupFiles, 'open').mockResolvedValue({ sizeBytes: null, content: content() });
  expect((await download('broken')).out).toBe('');
  expect((await readdir(dir)).sort()).toEqual(['hosts', 's']);
});
