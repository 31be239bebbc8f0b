import { mkdir, mkdtemp, rm, statfs, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { readSpareBytesForCommand } from './spare-bytes';

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-spare-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

it("excludes the space that the configured replica's etcd and guests need", async () => {
  const { bavail, blocks, bsize } = await statfs(directory);
  const snapDir = join(directory, 'etcd', 'member', 'snap');
  await mkdir(snapDir, { recursive: true });
  await mkdir(join(directory, 'node'));
  // This sparse database raises the reserve far above what other tests write or delete in the meantime.
  const databaseBytes = Math.floor((blocks * bsize) / 8);
  await writeFile(join(snapDir, 'db'), '');
  await truncate(join(snapDir, 'db'), databaseBytes);
  const config = join(directory, 'quorate.yaml');
  await writeFile(config, `data_dir: ${directory}\n`);
  const spareBytes = await readSpareBytesForCommand({ config }, directory);
  expect(spareBytes).toBeLessThanOrEqual(Math.max(0, bavail * bsize - databaseBytes / 2));
});

it('reports free space without a configuration', async () => {
  expect(await readSpareBytesForCommand({ config: join(directory, 'missing.yaml') }, directory)).toBeGreaterThan(0);
});
