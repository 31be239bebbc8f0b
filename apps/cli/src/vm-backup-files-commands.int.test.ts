// Tests `quorate backup files` against a real replica. Only the content of the backup is replaced.

import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { useRealApi } from '@quorate/daemon/main/testing/real-api';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runCommand } from './testing/run-command';

const api = useRealApi('127.0.61.7');
const quorate = (verb: string, ...args: string[]) =>
  runCommand(['--socket', join(api.replica.dataDir, 's'), 'backup', 'files', verb, 'backup000002', ...args]);

const EMPTY = { fileSystems: [], files: [], total: 2, nextCursor: null };
const FILE = {
  name: 'hosts',
  type: 'file',
  sizeBytes: 20,
  modifiedAt: '2026-01-02T03:04:05.000Z',
  linkTarget: null,
} as const;

const serve = () => {
  const browse = vi.spyOn(api.services.vmBackupFiles, 'browse').mockImplementation(async ({ path, cursor }) => {
    if (path.endsWith('hosts')) return { ...EMPTY, kind: 'file', files: [FILE] };
    if (path !== '/')
      return { ...EMPTY, kind: 'directory', files: [FILE], nextCursor: cursor === undefined ? '1' : null };
    const fileSystems = [
      { name: 'disk0p1', type: 'ext4', label: 'root', sizeBytes: 2 ** 33, problem: null },
      { name: 'disk1', type: 'crypto_LUKS', label: '', sizeBytes: 2 ** 30, problem: 'disk1 is encrypted with LUKS' },
    ];
    return { ...EMPTY, kind: 'file-systems', fileSystems };
  });
  const open = vi.spyOn(api.services.vmBackupFiles, 'open').mockImplementation(async () => ({
    sizeBytes: 20,
    content: Readable.from([Buffer.from('127.0.0.1 localhost\n')]),
  }));
  const get = async () => ({ project: 'default' }) as Awaited<ReturnType<ApiServices['vmBackups']['get']>>;
  vi.spyOn(api.services.vmBackups, 'get').mockImplementation(get);
  return { browse, open };
};

it('waits until the backup is open, and lists its file systems and all pages of a directory', async () => {
  serve().browse.mockResolvedValueOnce(null);
  const { out, err } = await quorate('list');
  expect(err).toContain('Opening the backup');
  expect(out).toMatch(/\/disk0p1 +ext4 +root.*disk1 is encrypted with LUKS/s);
  expect(JSON.parse((await quorate('list', '/disk0p1/mail', '--all', '--json')).out).files).toHaveLength(2);
});

it('downloads a file, but does not overwrite a file or keep an incomplete download', async () => {
  const { open } = serve();
  const dir = await mkdtemp(join(tmpdir(), 'quorate-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const download = (name: string) => quorate('download', '/disk0p1/etc/hosts', '--to', join(dir, name));
  await download('hosts');
  expect(await readFile(join(dir, 'hosts'), 'utf8')).toBe('127.0.0.1 localhost\n');
  expect((await download('hosts')).err).toContain('already exists');
  const content = async function* () {
    yield Buffer.from('partial');
    throw new Error('the node failed');
  };
  open.mockResolvedValue({ sizeBytes: null, content: content() });
  expect((await download('broken')).out).toBe('');
  expect((await readdir(dir)).sort()).toEqual(['hosts']);
});
