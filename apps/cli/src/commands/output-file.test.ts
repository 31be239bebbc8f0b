import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { requireWritableOutput } from './output-file';

it.each(['file', 'missing'])('refuses to replace a symbolic link to %s, also with --force', async (target) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-output-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  await writeFile(join(dir, 'file'), '');
  await symlink(target, join(dir, 'link'));
  await expect(requireWritableOutput(join(dir, 'link'), true)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
});
