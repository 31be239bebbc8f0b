import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { ensureDataDir } from './data-dir';

let home: string;
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'quorate-data-dir-'));
});
afterEach(() => rm(home, { recursive: true, force: true }));

it('creates the directory with mode 0700 and accepts an existing directory', async () => {
  const path = join(home, 'a', 'b');
  await ensureDataDir(path);
  await ensureDataDir(path);
  expect((await stat(path)).mode & 0o777).toBe(0o700);
});

it('reports an unusable path as FILE_PERMISSION_DENIED instead of an internal error', async () => {
  await writeFile(join(home, 'file'), '');
  await expect(ensureDataDir(join(home, 'file'))).rejects.toMatchObject({
    code: 'FILE_PERMISSION_DENIED',
    message: expect.stringContaining('a file with that name already exists'),
  });
  await expect(ensureDataDir(join(home, 'file', 'data'))).rejects.toMatchObject({
    code: 'FILE_PERMISSION_DENIED',
    data: { path: join(home, 'file', 'data') },
  });
});
