import { randomBytes } from 'node:crypto';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { expect, it } from 'vitest';
import { toRelativePath } from './backend';
import { openSnapshotReader } from './snapshot-reader';
import { forgetSnapshots, type SnapshotReference } from './snapshots';
import { backUp, createTestRepository } from './testing/test-repository';

const CHUNK = MIB / 4;
/** The random chunks. Compressed zeros take almost no space. */
const STORED_CHUNKS = 9;

it('reads back everything that the verified snapshot lacks, whichever backup stored it', async () => {
  const repository = await createTestRepository();
  const listPacks = () => repository.backend.list('data', repository.signal);
  const readBack = async (snapshot: SnapshotReference, verified?: SnapshotReference) => {
    const reader = await openSnapshotReader(repository, snapshot);
    return reader.readBack({ verified }).finally(reader.close);
  };
  const disk = Buffer.concat([randomBytes(8 * CHUNK), Buffer.alloc(8 * CHUNK)]);
  const first = await backUp(repository, disk);
  const firstPacks = new Set((await listPacks()).map(({ name }) => name));
  randomBytes(CHUNK).copy(disk, CHUNK);
  await backUp(repository, disk);
  const { name = '' } = (await listPacks()).find((pack) => !firstPacks.has(pack.name) && pack.size > CHUNK) ?? {};
  // This backup stores no data, because the unverified backup before it has stored the change.
  const third = await backUp(repository, disk);

  expect(Math.round((await readBack(third, first)) / CHUNK)).toBe(1);
  expect(Math.round((await readBack(third)) / CHUNK)).toBe(STORED_CHUNKS);
  await forgetSnapshots(repository, [first.snapshotId]);
  expect(Math.round((await readBack(third, first)) / CHUNK)).toBe(STORED_CHUNKS);

  // The last bytes of a pack belong to its header, which no read of a disk would notice.
  const path = join(repository.path, toRelativePath({ type: 'data', name }));
  const pack = readFileSync(path);
  rmSync(path);
  const corruption = { code: 'REPOSITORY_CORRUPT', data: { packIds: [name] } };
  await expect(readBack(third)).rejects.toMatchObject(corruption);
  writeFileSync(path, pack.fill(0, pack.length - 20));
  await expect(readBack(third)).rejects.toMatchObject(corruption);

  const reader = await openSnapshotReader(repository, third);
  renameSync(repository.path, `${repository.path}-unmounted`);
  await expect(reader.readBack({})).rejects.toMatchObject({ code: 'REPOSITORY_UNUSABLE' });
});
