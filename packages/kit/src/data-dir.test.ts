import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openDataDir } from './data-dir';

let home: string;
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'quorate-data-dir-'));
});
afterEach(() => rm(home, { recursive: true, force: true }));

it('makes the directory for this user alone, and takes one that is there', async () => {
  const path = join(home, 'a', 'b');
  await openDataDir(path);
  await openDataDir(path);
  expect((await stat(path)).mode & 0o777).toBe(0o700);
});

it('says in words that the directory cannot be used, and does not call that a defect', async () => {
  await writeFile(join(home, 'file'), '');
  await expect(openDataDir(join(home, 'file'))).rejects.toMatchObject({
    code: 'FILE_PERMISSION_DENIED',
    message: expect.stringContaining('a file with that name already exists'),
  });
  await expect(openDataDir(join(home, 'file', 'data'))).rejects.toMatchObject({
    code: 'FILE_PERMISSION_DENIED',
    data: { path: join(home, 'file', 'data') },
  });
});
