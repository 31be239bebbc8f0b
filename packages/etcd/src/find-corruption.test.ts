import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { findCorruption } from './find-corruption';
import { walDirPath } from './wal';

let etcdDir: string;
beforeEach(async () => {
  etcdDir = await mkdtemp(join(tmpdir(), 'quorate-damage-'));
});
afterEach(() => rm(etcdDir, { recursive: true, force: true }));

it('finds no corruption in a member that has not written any data', async () => {
  expect(await findCorruption(etcdDir)).toBeNull();
  await mkdir(walDirPath(etcdDir), { recursive: true });
  expect(await findCorruption(etcdDir)).toBeNull();
});

it('detects a write-ahead log that contains garbage', async () => {
  await mkdir(walDirPath(etcdDir), { recursive: true });
  await writeFile(join(walDirPath(etcdDir), '0000000000000000-0000000000000000.wal'), 'x'.repeat(4_096));
  expect(await findCorruption(etcdDir)).toEqual(
    expect.stringContaining('the write-ahead log does not contain a member ID'),
  );
});
