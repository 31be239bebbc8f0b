import { randomBytes, randomInt } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import zlib from 'node:zlib';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Backend, listIds, readAll, toRelativePath } from './backend';
import { checkRepository, copySnapshot, dumpFile, pruneRepository } from './commands';
import { computeId } from './crypto';
import { createDirectoryBackend } from './directory-backend';
import { dropCorruptPacks } from './drop-corrupt-packs';
import { withLock } from './lock';
import { initRepository, openRepository, type Repository } from './repository';
import { forgetSnapshots } from './snapshots';
import { dumpDisk } from './sparse-dump';
import { installedRestic, resticVersions, runStockRestic } from './testing/installed';
import { backUp, createTestLocation, createTestRepository, MIB } from './testing/test-repository';

const CHUNK = MIB / 4;
const extended = { tags: ['extended'] };
const programs = resticVersions.length > 0 ? resticVersions : [{ version: 'on PATH', program: installedRestic ?? '' }];

const PACK_FAULTS = {
  missing: { apply: (pack: string) => rmSync(pack), lostChunks: 4, tags: [] },
  truncated: { apply: (pack: string) => truncateSync(pack, statSync(pack).size - 1), lostChunks: 0, ...extended },
  corrupt: {
    apply: (pack: string) => writeFileSync(pack, readFileSync(pack).fill(0, 5_000, 5_016)),
    lostChunks: 1,
    ...extended,
  },
};

/** Returns a disk with random data, zeros, compressible data and an incomplete last chunk. */
const createDisk = (): Buffer =>
  Buffer.concat([randomBytes(MIB + 5), Buffer.alloc(8 * MIB), Buffer.alloc(MIB, 'compressible')]);

describe.skipIf(installedRestic === null).each(programs)(
  'restic $version',
  { timeout: 300_000 },
  ({ program, version }) => {
    const stock = (location: { path: string; password: string }, ...args: string[]) =>
      runStockRestic({ program, ...location }, args);
    const hashDump = async (repository: Repository, file: { snapshotId: string; treeId?: string }) =>
      computeId(await readAll(dumpFile(program, repository, { ...file, name: 'disk0.raw' })));

    it('checks and restores an incremental backup after its parent was pruned', async () => {
      const repository = await createTestRepository();
      const disk = createDisk();
      const first = await backUp(repository, disk);
      disk.fill(7, CHUNK - 1, CHUNK + 1);
      const second = await backUp(repository, disk, {
        parent: { ...first, changed: [{ offset: CHUNK - 1, length: 2 }] },
      });
      expect(second).toMatchObject({ isIncremental: true, readBytes: 2 * CHUNK });
      expect(second.addedBytes).toBeLessThan(2.1 * CHUNK);

      await forgetSnapshots(repository, [first.snapshotId]);
      expect((await pruneRepository(program, repository)).freedBytes).toBeGreaterThan(1.9 * CHUNK);
      await stock(repository, 'check', '--read-data');
      const isSparse = version === '0.18';
      await stock(repository, 'restore', 'latest', '--target', repository.dir, ...(isSparse ? ['--sparse'] : []));
      const restored = join(repository.dir, 'disk0.raw');
      expect(computeId(readFileSync(restored))).toBe(computeId(disk));
      if (isSparse) expect(statSync(restored).blocks * 512).toBeLessThan(3 * MIB);
      expect(await hashDump(repository, second)).toBe(computeId(disk));

      expect(await backUp(repository, disk, { parent: { ...second, changed: [] } })).toMatchObject({ readBytes: 0 });
      const withoutParent = await backUp(repository, disk, { parent: { ...first, changed: [] } });
      expect(withoutParent).toMatchObject({ isIncremental: false, readBytes: disk.length });
      expect(withoutParent.addedBytes).toBeLessThan(10_000);
    });

    it('dumps a disk without its holes, and without changing the repository', extended, async () => {
      const repository = await createTestRepository();
      const listFiles = () => readdirSync(repository.path, { recursive: true }).sort();
      for (const disk of [createDisk(), Buffer.alloc(8 * MIB)]) {
        const file = { ...(await backUp(repository, disk)), name: 'disk0.raw', sizeBytes: disk.length };
        const files = listFiles();
        const restored = Buffer.alloc(disk.length);
        let dumpedBytes = 0;
        for await (const { offset, data } of dumpDisk(program, repository, file))
          dumpedBytes += data.copy(restored, offset);
        expect(computeId(restored)).toBe(computeId(disk));
        expect(dumpedBytes).toBeLessThan(3 * MIB);
        expect(listFiles()).toEqual(files);
      }
    });

    it('restores a disk that fills several packs', extended, async () => {
      const repository = await createTestRepository();
      const disk = Buffer.concat([randomBytes(10 * MIB), Buffer.from(randomBytes(20 * MIB).toString('base64'))]);
      expect(await hashDump(repository, await backUp(repository, disk))).toBe(computeId(disk));
      await stock(repository, 'check', '--read-data');
    });

    it('restores every backup of a chain with random writes and discards', extended, async () => {
      const repository = await createTestRepository();
      const disk = Buffer.alloc(2 * MIB + 512);
      let previous = await backUp(repository, disk, { allocated: [] });
      for (let round = 0; round < 25; round += 1) {
        const offset = randomInt(disk.length);
        const length = Math.min(randomInt(1, 2 * MIB), disk.length - offset);
        disk.set(round % 3 === 0 ? randomBytes(length) : Buffer.alloc(length), offset);
        previous = await backUp(repository, disk, { parent: { ...previous, changed: [{ offset, length }] } });
        expect(previous.isIncremental).toBe(true);
        expect(await hashDump(repository, previous)).toBe(computeId(disk));
      }
    });

    it('reads an incremental backup of a disk with larger chunks', extended, async () => {
      const repository = await createTestRepository();
      const start = Buffer.concat([Buffer.alloc(2 * MIB), randomBytes(2 * MIB)]);
      const large = { sizeBytes: 65 * 2 ** 30 + MIB / 2, allocated: [{ offset: 0, length: start.length }] };
      const first = await backUp(repository, start, large);
      start.fill(1, 0, 1);
      const parent = { ...first, changed: [{ offset: 0, length: 1 }] };
      const second = await backUp(repository, start, { ...large, parent });
      expect(second.readBytes).toBe(MIB);
      let dumped = Buffer.alloc(0);
      for await (const chunk of dumpFile(program, repository, { ...second, name: 'disk0.raw' })) {
        dumped = Buffer.concat([dumped, chunk]);
        if (dumped.length >= start.length) break;
      }
      expect(computeId(dumped.subarray(0, start.length))).toBe(computeId(start));
      // The check needs an exclusive lock, so it also shows that the interrupted dump released its lock.
      await stock(repository, 'check', '--read-data');
    });

    it('shares a compressed repository with a Node.js version that has no zstd', extended, async () => {
      const location = await createTestLocation();
      await stock(location, 'init');
      const repository = await openRepository(location);
      const source = await createTestRepository();
      const disk = createDisk();
      const { snapshotId, treeId } = await backUp(source, disk);
      const copy = await copySnapshot(program, { from: source, to: repository, snapshotId });
      expect(copy.treeId).toBe(treeId);
      expect(await copySnapshot(program, { from: source, to: repository, snapshotId })).toEqual(copy);

      for (const name of ['createZstdCompress', 'zstdDecompress']) {
        const original: unknown = Reflect.get(zlib, name);
        Object.defineProperty(zlib, name, { value: undefined });
        onTestFinished(() => void Object.defineProperty(zlib, name, { value: original }));
      }
      disk.fill(1, 0, CHUNK);
      const parent = { snapshotId: copy.id, changed: [{ offset: 0, length: CHUNK }] };
      const second = await backUp(repository, disk, { parent });
      expect(second.readBytes).toBe(CHUNK);
      expect(second.addedBytes).toBeGreaterThan(CHUNK);
      expect(await checkRepository(program, repository, { readData: true })).toMatchObject({ isIntact: true });
      expect(await hashDump(repository, second)).toBe(computeId(disk));
    });

    it('reports corrupt and missing packs, and a later backup stores their chunks again', extended, async () => {
      const repository = await createTestRepository();
      const disk = createDisk();
      const first = await backUp(repository, disk);
      const corrupt = { code: 'REPOSITORY_CORRUPT' };
      await expect(hashDump(repository, { ...first, treeId: first.snapshotId })).rejects.toMatchObject(corrupt);
      const name =
        (await repository.backend.list('data', repository.signal)).find(({ size }) => size > MIB)?.name ?? '';
      const pack = join(repository.path, toRelativePath({ type: 'data', name }));
      writeFileSync(pack, readFileSync(pack).fill(0, 5_000, 5_016));
      await expect(hashDump(repository, first)).rejects.toMatchObject(corrupt);
      expect(await checkRepository(program, repository, { readData: true })).toMatchObject({ isIntact: false });
      rmSync(pack);
      await expect(hashDump(repository, first)).rejects.toMatchObject(corrupt);

      await stock(repository, 'rebuild-index');
      const second = await backUp(repository, disk, { parent: { ...first, changed: [] } });
      expect(second.isIncremental).toBe(true);
      expect(await hashDump(repository, second)).toBe(computeId(disk));
    });

    for (const [fault, { apply, lostChunks, tags }] of Object.entries(PACK_FAULTS))
      it(`restores a new backup after a ${fault} pack was dropped from the index`, { tags }, async () => {
        const repository = await createTestRepository();
        const disk = randomBytes(4 * CHUNK);
        const parent = { ...(await backUp(repository, disk)), changed: [] };
        const name =
          (await repository.backend.list('data', repository.signal)).find(({ size }) => size > MIB)?.name ?? '';
        apply(join(repository.path, toRelativePath({ type: 'data', name })));
        const readData = fault === 'corrupt';
        const error = { code: 'REPOSITORY_CORRUPT', data: { packIds: [name] } };
        await expect(backUp(repository, disk, { parent, readData })).rejects.toMatchObject(error);
        const from = await createTestRepository();
        const { snapshotId } = await backUp(from, disk);
        await expect(copySnapshot(program, { from, to: repository, snapshotId, readData })).rejects.toMatchObject(
          error,
        );

        expect(await dropCorruptPacks(repository, await listIds(repository.backend, 'data', repository.signal))).toBe(
          1,
        );
        expect(await backUp(repository, disk, { parent, readData })).toMatchObject({ readBytes: lostChunks * CHUNK });
        await stock(repository, 'restore', '--no-lock', 'latest', '--target', repository.dir);
        expect(computeId(readFileSync(join(repository.dir, 'disk0.raw')))).toBe(computeId(disk));
        await pruneRepository(program, repository);
        await stock(repository, 'check', '--no-lock', '--read-data');
      });

    it('finds no errors after a backup or a prune was interrupted at any write', extended, async () => {
      for (let allowedWrites = 0, isComplete = false; !isComplete; allowedWrites += 1) {
        const repository = await createTestRepository();
        const disk = randomBytes(MIB);
        const obsolete = await backUp(repository, Buffer.concat([disk, randomBytes(MIB)]));
        const kept = await backUp(repository, disk);
        await forgetSnapshots(repository, [obsolete.snapshotId]);
        const failing = { ...repository, backend: failAfter(repository.backend, allowedWrites) };
        try {
          await backUp(failing, randomBytes(MIB));
          await pruneRepository(program, failing);
          isComplete = true;
          expect(allowedWrites).toBeGreaterThan(8);
        } catch (error) {
          expect(error).toMatchObject({ message: 'injected failure' });
        }
        await stock(repository, 'check', '--read-data');
        expect(await hashDump(repository, kept)).toBe(computeId(disk));
      }
    });

    it('frees space at a full destination', extended, async () => {
      const repository = await createTestRepository();
      const disk = randomBytes(11 * MIB);
      const obsolete = await backUp(repository, disk);
      await backUp(repository, disk.subarray(0, MIB));
      const full = { ...repository, backend: createDirectoryBackend(repository.path, 2 ** 52) };
      await expect(backUp(full, randomBytes(MIB))).rejects.toMatchObject({ code: 'REPOSITORY_FULL' });
      await forgetSnapshots(full, [obsolete.snapshotId]);
      expect((await pruneRepository(program, full)).freedBytes).toBeGreaterThan(2 * MIB);
      await stock(repository, 'check', '--read-data');
    });

    it('removes nothing after a prune has lost its lock', extended, async () => {
      const repository = await createTestRepository();
      await forgetSnapshots(repository, [(await backUp(repository, randomBytes(MIB))).snapshotId]);
      const unlock = async () => void (await stock(repository, 'unlock', '--remove-all'));
      await expect(pruneRepository(program, repository, unlock)).rejects.toMatchObject({ code: 'REPOSITORY_LOCKED' });
      expect(await listIds(repository.backend, 'data', repository.signal)).toHaveLength(2);
    });

    it('does not prune while Quorate holds a lock', extended, async () => {
      const repository = await createTestRepository();
      await withLock(repository, 'shared', () => expect(stock(repository, 'prune')).rejects.toThrow(/already locked/));
    });

    it('opens a repository that several nodes initialized concurrently', extended, async () => {
      const location = await createTestLocation();
      const initAndBackUp = async () => {
        await initRepository(location);
        await backUp(await openRepository(location), randomBytes(CHUNK));
      };
      await Promise.all([initAndBackUp(), initAndBackUp(), initAndBackUp()]);
      expect(readdirSync(join(location.path, 'keys'))).toHaveLength(3);
      await stock(location, 'check', '--read-data');
    });
  },
);

/** Lets every change other than a lock fail after `count` changes. */
const failAfter = (backend: Backend, count: number): Backend => {
  let remaining = count;
  const countChange = async (type: string): Promise<void> => {
    if (type === 'locks') return;
    if (remaining === 0) throw new Error('injected failure');
    remaining -= 1;
  };
  return {
    ...backend,
    save: (file, content, signal) => countChange(file.type).then(() => backend.save(file, content, signal)),
    remove: (file, signal) => countChange(file.type).then(() => backend.remove(file, signal)),
  };
};
