import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { requireNoBackupFile, requireOutsideBackups } from './backup-guard';

it('rejects a pool inside a repository or among deleted backups, also through a symbolic link', async () => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-backup-guard-'));
  onTestFinished(() => rm(root, { recursive: true }));
  for (const dir of ['nas/restic/shop/keys', 'backups/.deleted/1', 'other/restic'])
    await mkdir(join(root, dir), { recursive: true });
  await writeFile(join(root, 'nas/.pool'), 'nas');
  await symlink(join(root, 'nas/restic/shop'), join(root, 'link'));
  for (const dir of ['nas/restic/shop/keys', 'link', 'backups/.deleted/1'])
    await expect(requireOutsideBackups(join(root, dir), '.pool')).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
  for (const dir of ['nas', 'other/restic']) await requireOutsideBackups(join(root, dir), '.pool');
});

it('does not accept a cluster backup as a volume', () => {
  for (const suffix of ['', '.json'])
    expect(() => requireNoBackupFile(`quorate-20260606T031500Z.db${suffix}`)).toThrow();
  expect(requireNoBackupFile('web-disk0.qcow2')).toBe('web-disk0.qcow2');
});
