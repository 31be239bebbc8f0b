import { randomBytes } from 'node:crypto';
import { copyFileSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { listIds } from './backend';
import { computeId } from './crypto';
import { createIndexCache } from './index-cache';
import { openSnapshotReader } from './snapshot-reader';
import { backUp, createTestRepository, readDisk, recordLoads } from './testing/test-repository';

const DISK_BYTES = 1_000;

/** Creates a repository with two index files, which are both cached. */
const createCachedRepository = async () => {
  const repository = await createTestRepository();
  const root = join(repository.dir, 'cache');
  const content = randomBytes(DISK_BYTES);
  await backUp(repository, randomBytes(DISK_BYTES));
  const snapshot = await backUp(repository, content);
  /** A new cache has nothing in memory, as after a restart of the agent. */
  const restart = () => recordLoads({ ...repository, indexCache: createIndexCache(root) }, 'index');
  /** Reads the snapshot, and returns the number of index files that came from the destination. */
  const countLoads = async (): Promise<number> => {
    const restarted = restart();
    expect(computeId(await readDisk(restarted, snapshot, DISK_BYTES))).toBe(computeId(content));
    return restarted.sizes.length;
  };
  const listEntries = () =>
    readdirSync(root, { recursive: true })
      .map((name) => join(root, String(name)))
      .filter((path) => statSync(path).isFile());
  expect(await countLoads()).toBe(2);
  return { ...repository, root, content, snapshot, restart, countLoads, listEntries };
};

it('serves readers and backups from private, encrypted files', async () => {
  const { root, content, restart, countLoads, listEntries } = await createCachedRepository();
  expect(await countLoads()).toBe(0);
  const restarted = restart();
  await backUp(restarted, content);
  expect(restarted.sizes).toEqual([]);
  for (const path of [root, ...listEntries()]) expect(statSync(path).mode & 0o077).toBe(0);
  for (const path of listEntries()) expect(readFileSync(path).includes(computeId(content), 0, 'hex')).toBe(false);
});

it('replaces an entry that is corrupt, truncated or a copy of another entry', async () => {
  const { countLoads, listEntries } = await createCachedRepository();
  const [entry = '', other = ''] = listEntries();
  const faults = [
    () => writeFileSync(entry, readFileSync(entry).fill(0, 50, 66)),
    () => truncateSync(entry, 5),
    () => copyFileSync(other, entry),
  ];
  for (const applyFault of faults) {
    applyFault();
    expect([await countLoads(), await countLoads()]).toEqual([1, 0]);
  }
});

it('stores chunks again whose index file is gone, and removes the entry', async () => {
  const { path, backend, signal, content, snapshot, restart, listEntries } = await createCachedRepository();
  for (const name of await listIds(backend, 'index', signal)) rmSync(join(path, 'index', name));
  const next = await backUp(restart(), content, { parent: { ...snapshot, changed: [] } });
  expect(listEntries()).toEqual([]);
  expect(computeId(await readDisk(restart(), next, DISK_BYTES))).toBe(computeId(content));
});

it('does not hide an index file that was truncated at the destination', async () => {
  const { path, backend, signal, content, restart } = await createCachedRepository();
  const [name = ''] = await listIds(backend, 'index', signal);
  truncateSync(join(path, 'index', name), 50);
  await expect(backUp(restart(), content)).rejects.toMatchObject({ code: 'REPOSITORY_CORRUPT' });
});

it('does not hide a corrupt index file from a verification', async () => {
  const { path, backend, signal, snapshot, restart } = await createCachedRepository();
  for (const name of await listIds(backend, 'index', signal))
    writeFileSync(join(path, 'index', name), readFileSync(join(path, 'index', name)).fill(0, 50, 66));
  const reader = await openSnapshotReader(restart(), snapshot);
  await expect(reader.readBack({ verified: snapshot })).rejects.toMatchObject({ code: 'REPOSITORY_CORRUPT' });
  await reader.close();
});

it('removes the least recently used repository at its limit, and works without a usable directory', async () => {
  const { root, listEntries } = await createCachedRepository();
  const earlier = listEntries();
  const repository = await createTestRepository();
  const snapshot = await backUp(repository, randomBytes(DISK_BYTES));
  await readDisk({ ...repository, indexCache: createIndexCache(root, 10_000) }, snapshot, DISK_BYTES);
  expect(listEntries().map((path) => earlier.includes(path))).toEqual([false]);
  await readDisk({ ...repository, indexCache: createIndexCache(root, 100) }, snapshot, DISK_BYTES);
  expect(listEntries()).toEqual([]);
  await readDisk({ ...repository, indexCache: createIndexCache('/dev/null/cache') }, snapshot, DISK_BYTES);
});
