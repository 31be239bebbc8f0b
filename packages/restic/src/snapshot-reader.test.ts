import { randomBytes, randomInt } from 'node:crypto';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GIB, MIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { listIds, toRelativePath } from './backend';
import { openBlobStore } from './blob-store';
import { computeId } from './crypto';
import { forEachBlobId } from './disk-tree';
import type { Repository } from './repository';
import type { DiskSource } from './snapshot-writer';
import { backUp, createTestRepository, openDisk, readDisk, recordLoads } from './testing/test-repository';

const CHUNK = MIB / 4;
const corrupt = { code: 'REPOSITORY_CORRUPT' };

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

const findDataPack = async (repository: Repository & { readonly path: string }) => {
  const name = (await repository.backend.list('data', repository.signal)).find(({ size }) => size > MIB)?.name ?? '';
  return { name, path: join(repository.path, toRelativePath({ type: 'data', name })) };
};

/** Describes a disk whose only data are these chunks, by their offset. */
const toSparseDisk = (sizeBytes: number, chunks: ReadonlyMap<number, Buffer>): Partial<DiskSource> => ({
  sizeBytes,
  allocated: [...chunks].map(([offset, { length }]) => ({ offset, length })),
  read: async (target, offset) => void chunks.get(offset)?.copy(target),
});

describe('a stored disk', () => {
  it('lists its data, and returns any range to concurrent readers', async () => {
    const repository = await createTestRepository();
    const content = Buffer.concat([randomBytes(CHUNK + 5), Buffer.alloc(MIB), Buffer.alloc(MIB, 'compressible')]);
    const disk = await openDisk(repository, await backUp(repository, content), content.length);
    expect(disk.extents).toEqual([
      { offset: 0, length: 2 * CHUNK },
      { offset: 5 * CHUNK, length: MIB + 5 },
    ]);
    const readRandomRange = async (): Promise<boolean> => {
      const offset = randomInt(content.length);
      const target = Buffer.alloc(Math.min(randomInt(MIB), content.length - offset), 'not read');
      await disk.read(target, offset);
      return target.equals(content.subarray(offset, offset + target.length));
    };
    expect(await Promise.all(Array.from({ length: 30 }, readRandomRange))).not.toContain(false);
    await expect(disk.read(Buffer.alloc(2), content.length - 1)).rejects.toThrow(RangeError);
  });

  it('returns the right bytes although other reads evict its chunks before they have arrived', async () => {
    const repository = await createTestRepository();
    // The cache holds 32 MiB.
    const content = Buffer.alloc(40 * MIB);
    for (let offset = 0; offset < content.length; offset += CHUNK)
      content.fill(randomBytes(99), offset, offset + CHUNK);
    const disk = await openDisk(repository, await backUp(repository, content), content.length);
    const readFrom = async (offset: number): Promise<boolean> => {
      const target = Buffer.alloc(content.length - offset, 'not read');
      await disk.read(target, offset);
      return target.equals(content.subarray(offset));
    };
    expect(await Promise.all([0, 30 * MIB + 1, 1].map(readFrom))).toEqual([true, true, true]);
    expect(await readFrom(MIB)).toBe(true);
  });

  it('fetches each chunk once and nothing else, even if the chunks are spread over many backups', async () => {
    const repository = await createTestRepository();
    const content = randomBytes(8 * MIB);
    const first = await backUp(repository, content);
    let latest = first;
    for (let round = 0; round < 5; round += 1) {
      const changed = [3 * round, 31 - 2 * round].map((index) => ({ offset: index * CHUNK, length: 16 }));
      for (const { offset, length } of changed) content.set(randomBytes(length), offset);
      latest = await backUp(repository, content, { parent: { ...latest, changed } });
    }
    const sequential = recordLoads(repository, 'data');
    await readDisk(sequential, first, content.length);
    expect(sequential.sizes.length).toBeLessThanOrEqual(12);
    const scattered = recordLoads(repository, 'data');
    expect(computeId(await readDisk(scattered, latest, content.length))).toBe(computeId(content));
    expect(sum(scattered.sizes)).toBeLessThan(1.01 * content.length);
  });

  it('reads ahead only after sequential reads', async () => {
    const repository = recordLoads(await createTestRepository(), 'data');
    const disk = await openDisk(repository, await backUp(repository, randomBytes(4 * MIB)), 4 * MIB);
    const read = (index: number) => disk.read(Buffer.alloc(512), index * CHUNK);
    const countChunks = () => Math.floor(sum(repository.sizes) / CHUNK);
    for (const index of [15, 12, 0]) await read(index);
    expect(countChunks()).toBe(3);
    for (const index of [1, 2]) await read(index);
    await expect.poll(countChunks).toBe(7);
  });

  it('names a corrupt or missing pack, returns the other chunks, and recovers when the pack is back', async () => {
    const repository = await createTestRepository();
    const content = randomBytes(2 * MIB);
    const disk = await openDisk(repository, await backUp(repository, content), content.length);
    const pack = await findDataPack(repository);
    const original = readFileSync(pack.path);
    const error = { ...corrupt, data: { packIds: [pack.name] } };
    const target = Buffer.alloc(content.length);
    rmSync(pack.path);
    await expect(disk.read(target, 0)).rejects.toMatchObject(error);
    writeFileSync(pack.path, Buffer.from(original).fill(0, 5_000, 5_016));
    await expect(disk.read(target, 0)).rejects.toMatchObject(error);
    await disk.read(target.subarray(MIB), MIB);
    writeFileSync(pack.path, original);
    await disk.read(target, 0);
    expect(computeId(target)).toBe(computeId(content));
  });

  it('does not report an unmounted destination as corruption', async () => {
    const repository = await createTestRepository();
    const disk = await openDisk(repository, await backUp(repository, randomBytes(CHUNK)), CHUNK);
    renameSync(repository.path, `${repository.path}-unmounted`);
    await expect(disk.read(Buffer.alloc(1), 0)).rejects.toMatchObject({ code: 'REPOSITORY_UNUSABLE' });
    renameSync(`${repository.path}-unmounted`, repository.path);
    await disk.read(Buffer.alloc(1), 0);
  });

  it('is readable although an index file of another backup is corrupt', async () => {
    const repository = await createTestRepository();
    const content = randomBytes(CHUNK);
    const intact = await backUp(repository, content);
    const before = await listIds(repository.backend, 'index', repository.signal);
    const lost = await backUp(repository, randomBytes(CHUNK));
    for (const name of await listIds(repository.backend, 'index', repository.signal))
      if (!before.includes(name)) writeFileSync(join(repository.path, 'index', name), 'corrupt');
    expect(computeId(await readDisk(repository, intact, CHUNK))).toBe(computeId(content));
    await expect(readDisk(repository, lost, CHUNK)).rejects.toMatchObject(corrupt);
  });
});

describe('a disk of more than 64 GiB', () => {
  const sizeBytes = 500 * GIB + 512;
  const createChunks = () =>
    new Map([0, 256 * MIB - CHUNK, 256 * MIB, 100 * GIB].map((offset) => [offset, randomBytes(CHUNK)]));

  it('is stored and read in parts, and only with its exact size', async () => {
    const repository = await createTestRepository();
    const chunks = createChunks().set(500 * GIB, randomBytes(512));
    const snapshot = await backUp(repository, Buffer.alloc(0), toSparseDisk(sizeBytes, chunks));
    const recorded = recordLoads(repository, 'data');
    const disk = await openDisk(recorded, snapshot, sizeBytes);
    // The 2,001 parts have only five distinct trees.
    expect(recorded.sizes.length).toBeLessThan(15);
    expect(disk.extents).toEqual([
      { offset: 0, length: CHUNK },
      { offset: 256 * MIB - CHUNK, length: 2 * CHUNK },
      { offset: 100 * GIB, length: CHUNK },
      { offset: 500 * GIB, length: 512 },
    ]);
    for (const [offset, chunk] of chunks) {
      const target = Buffer.alloc(chunk.length);
      await disk.read(target, offset);
      expect(target.equals(chunk)).toBe(true);
    }
    await expect(openDisk(repository, snapshot, sizeBytes + 512)).rejects.toMatchObject(corrupt);
    const resized = { ...toSparseDisk(sizeBytes + 512, chunks), parent: { ...snapshot, changed: [] } };
    expect(await backUp(repository, Buffer.alloc(0), resized)).toMatchObject({ isIncremental: false });
  });

  it('shares its chunks with small disks, and the trees of unchanged parts with its parent', async () => {
    const repository = await createTestRepository();
    const chunks = createChunks();
    await backUp(repository, Buffer.concat([...chunks.values(), Buffer.alloc(3 * CHUNK)]));
    const first = await backUp(repository, Buffer.alloc(0), toSparseDisk(sizeBytes, chunks));
    // Without zstd, each distinct part has a tree of 67 KiB.
    expect(first.addedBytes).toBeLessThan(2 * CHUNK);
    chunks.set(100 * GIB, randomBytes(CHUNK));
    const parent = { ...first, changed: [{ offset: 100 * GIB, length: 1 }] };
    const second = await backUp(repository, Buffer.alloc(0), { ...toSparseDisk(sizeBytes, chunks), parent });
    expect(second).toMatchObject({ isIncremental: true, readBytes: CHUNK });
    const blobs = await openBlobStore(repository, 'restore');
    const listTrees = async (treeId: string) => {
      const ids: string[] = [];
      expect(await forEachBlobId(blobs, treeId, (id, type) => type === 'tree' && ids.push(id))).toBe(true);
      return ids;
    };
    const earlier = await listTrees(first.treeId);
    // The root, the disk, one group and one part have changed.
    expect((await listTrees(second.treeId)).filter((id) => !earlier.includes(id))).toHaveLength(4);
    expect(await forEachBlobId(blobs, first.snapshotId, () => undefined)).toBe(false);
    blobs.close();
  });
});
