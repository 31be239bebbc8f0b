import { execFile } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '@quorate/core/units';
import { readEnvironment } from '@quorate/kit/environment';
import { describe, expect, it } from 'vitest';
import { type Backend, listIds, toRelativePath } from './backend';
import { checkRepository, copySnapshot, pruneRepository } from './commands';
import { computeId } from './crypto';
import { createDirectoryBackend } from './directory-backend';
import { withLock } from './lock';
import { repairIndex } from './repair-index';
import { initRepository, openRepository } from './repository';
import { forgetSnapshots } from './snapshots';
import { installedRestic, resticVersions, runStockRestic } from './testing/installed';
import { backUp, createTestLocation, createTestRepository, openDisk, readDisk } from './testing/test-repository';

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
    const hashDump = async (location: { path: string; password: string }, { snapshotId }: { snapshotId: string }) =>
      computeId(await stock(location, 'dump', '--no-lock', snapshotId, '/disk0.raw'));

    it('checks and restores an incremental backup after its parent was pruned', async () => {
      const repository = await createTestRepository();
      const disk = createDisk();
      const first = await backUp(repository, disk);
      // A constant could equal a random byte, and leave its chunk unchanged.
      disk.writeUInt16BE(disk.readUInt16BE(CHUNK - 1) ^ 0xff_ff, CHUNK - 1);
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

    it('moves the chunks of an open disk in a prune without disturbing its reader', async () => {
      const repository = await createTestRepository();
      const disk = randomBytes(MIB);
      const obsolete = await backUp(repository, Buffer.concat([disk, randomBytes(MIB)]));
      const kept = await backUp(repository, disk);
      const deleted = await openDisk(repository, obsolete, 2 * MIB);
      const moved = await openDisk(repository, kept, MIB);
      await forgetSnapshots(repository, [obsolete.snapshotId]);
      expect((await pruneRepository(program, repository)).sizeBytes).toBeLessThan(1.1 * MIB);
      const content = Buffer.alloc(MIB);
      await moved.read(content, 0);
      expect(computeId(content)).toBe(computeId(disk));
      await expect(deleted.read(content, MIB)).rejects.toMatchObject({ code: 'NOT_FOUND' });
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

    it('prunes, copies, checks and dumps a disk that is split into parts', extended, async () => {
      const from = await createTestRepository();
      const data = randomBytes(MIB);
      // The data crosses the end of the second part, and the first part is a hole.
      const offset = 512 * MIB - MIB / 2;
      const sizeBytes = 65 * 2 ** 30 + MIB / 2;
      const read = async (target: Buffer, at: number) => void data.copy(target, 0, at - offset);
      const large = { sizeBytes, read, allocated: [{ offset, length: data.length }] };
      const first = await backUp(from, data, large);
      data.fill(1, 0, 1);
      const second = await backUp(from, data, { ...large, parent: { ...first, changed: [{ offset, length: 1 }] } });
      expect(second.readBytes).toBe(CHUNK);
      await forgetSnapshots(from, [first.snapshotId]);
      await pruneRepository(program, from);
      const to = await createTestRepository();
      const copy = await copySnapshot(program, { from, to, snapshotId: second.snapshotId });
      for (const repository of [from, to]) await stock(repository, 'check', '--read-data');

      const listed = String(await stock(to, 'ls', 'latest')).match(/^\/disk0\.raw\.parts\/.*\/data$/gm);
      expect(listed).toHaveLength(Math.ceil(sizeBytes / (256 * MIB)));
      expect(listed).toEqual(listed?.toSorted());
      // The guide's command would write 65 GiB of zeros, so `head` ends it after the data.
      const guide = readFileSync(join(import.meta.dirname, '../../../docs/guides/vm-backup-repositories.md'), 'utf8');
      const [dump = 'false'] = /^restic dump .*\.parts \| tar [^|]+/m.exec(guide) ?? [];
      const command = dump.replace('restic', '"$0" --no-cache').replace('web1', 'web');
      const script = `${command} | head -c ${offset + MIB} | tail -c ${MIB}`;
      const env = { PATH: readEnvironment().PATH, RESTIC_REPOSITORY: to.path, RESTIC_PASSWORD: to.password };
      const options = { env, encoding: 'buffer', maxBuffer: 2 * MIB } as const;
      const { stdout } = await promisify(execFile)('sh', ['-c', script, program], options);
      expect(computeId(stdout)).toBe(computeId(data));
      const restored = Buffer.alloc(MIB);
      await (await openDisk(to, { snapshotId: copy.id, treeId: second.treeId }, sizeBytes)).read(restored, offset);
      expect(computeId(restored)).toBe(computeId(data));
    });

    it('continues a snapshot that restic has copied and compressed', extended, async () => {
      const location = await createTestLocation();
      await stock(location, 'init');
      const repository = await openRepository(location);
      const source = await createTestRepository();
      const disk = createDisk();
      const { snapshotId, treeId } = await backUp(source, disk);
      const copy = await copySnapshot(program, { from: source, to: repository, snapshotId });
      expect(copy.treeId).toBe(treeId);
      expect(await copySnapshot(program, { from: source, to: repository, snapshotId })).toEqual(copy);

      disk.fill(1, 0, CHUNK);
      const parent = { snapshotId: copy.id, changed: [{ offset: 0, length: CHUNK }] };
      const second = await backUp(repository, disk, { parent });
      expect(second.readBytes).toBe(CHUNK);
      expect(await checkRepository(program, repository, { readData: true })).toMatchObject({ isIntact: true });
      expect(await hashDump(location, second)).toBe(computeId(disk));
      expect(computeId(await readDisk(repository, second, disk.length))).toBe(computeId(disk));
    });

    it('reports corrupt and missing packs, and a later backup stores their chunks again', extended, async () => {
      const repository = await createTestRepository();
      const disk = createDisk();
      const first = await backUp(repository, disk);
      const corrupt = { code: 'REPOSITORY_CORRUPT' };
      await expect(readDisk(repository, { ...first, treeId: first.snapshotId }, disk.length)).rejects.toMatchObject(
        corrupt,
      );
      const name =
        (await repository.backend.list('data', repository.signal)).find(({ size }) => size > MIB)?.name ?? '';
      const pack = join(repository.path, toRelativePath({ type: 'data', name }));
      writeFileSync(pack, readFileSync(pack).fill(0, 5_000, 5_016));
      await expect(readDisk(repository, first, disk.length)).rejects.toMatchObject(corrupt);
      expect(await checkRepository(program, repository, { readData: true })).toMatchObject({ isIntact: false });
      rmSync(pack);
      await expect(readDisk(repository, first, disk.length)).rejects.toMatchObject(corrupt);

      await stock(repository, 'rebuild-index');
      expect(await checkRepository(program, repository, { readData: false })).toMatchObject({ isIntact: false });
      const ignoring = { readData: false, ignoredSnapshotIds: [first.snapshotId] };
      expect(await checkRepository(program, repository, ignoring)).toMatchObject({ isIntact: true });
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

        const packIds = await listIds(repository.backend, 'data', repository.signal);
        expect(await repairIndex(repository, packIds)).toMatchObject({ droppedPacks: 1 });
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
