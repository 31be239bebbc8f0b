import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { findDamage } from './find-damage';
import { walDirOf } from './wal';

let etcdDir: string;
beforeEach(async () => {
  etcdDir = await mkdtemp(join(tmpdir(), 'quorate-damage-'));
});
afterEach(() => rm(etcdDir, { recursive: true, force: true }));

it('sees no damage in a member that has written nothing yet', async () => {
  expect(await findDamage(etcdDir)).toBeNull();
  await mkdir(walDirOf(etcdDir), { recursive: true });
  expect(await findDamage(etcdDir)).toBeNull();
});

it('sees it in a log that holds something else', async () => {
  await mkdir(walDirOf(etcdDir), { recursive: true });
  await writeFile(join(walDirOf(etcdDir), '0000000000000000-0000000000000000.wal'), 'x'.repeat(4_096));
  expect(await findDamage(etcdDir)).toEqual(
    expect.stringContaining('the write-ahead log does not contain a member ID'),
  );
});
