import { randomBytes } from 'node:crypto';
import { MIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { listIds } from './backend';
import { createPacker } from './blob-store';
import { pruneRepository } from './commands';
import { computeId, encrypt } from './crypto';
import { loadIndexFile } from './pack-index';
import type { Repository } from './repository';
import { installedRestic } from './testing/installed';
import { backUp, createTestRepository, readDisk } from './testing/test-repository';

const listPacks = async (repository: Repository) => {
  const names = await listIds(repository.backend, 'index', repository.signal);
  return (await Promise.all(names.map((name) => loadIndexFile(repository, name)))).flat();
};

describe.skipIf(installedRestic === null)('a prune after a node has added index files', () => {
  it('keeps the real copy of each blob', async () => {
    const repository = await createTestRepository();
    const disk = randomBytes(MIB);
    const snapshot = await backUp(repository, disk);
    const realPacks = await listPacks(repository);
    // restic may keep any copy, so there are many false ones.
    for (let round = 0; round < 8; round += 1) {
      const packer = createPacker(repository);
      for (const { id, type } of realPacks.flatMap(({ blobs }) => blobs))
        if (type === 'data') await packer.add({ id, type }, randomBytes(16));
      await packer.finish().finally(packer.close);
    }
    await pruneRepository(installedRestic ?? '', repository);
    expect(computeId(await readDisk(repository, snapshot, disk.length))).toBe(computeId(disk));
    await pruneRepository(installedRestic ?? '', repository);
  });

  it.each(['{"Packs":[]}', '{"packs":[],"packs":[]}'])('does not run with the ambiguous index %s', async (json) => {
    const repository = await createTestRepository();
    const content = Buffer.concat(await encrypt(repository.key, Buffer.from(json)));
    await repository.backend.save({ type: 'index', name: computeId(content) }, content, repository.signal);
    await expect(pruneRepository(installedRestic ?? '', repository)).rejects.toMatchObject({
      code: 'REPOSITORY_CORRUPT',
    });
  });
});
