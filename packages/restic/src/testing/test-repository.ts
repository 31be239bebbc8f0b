/** Creates temporary repositories and disks in memory for the tests of this package. */

import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { systemClock } from '@quorate/kit/clock';
import { onTestFinished } from 'vitest';
import { createDirectoryBackend } from '../directory-backend';
import { initRepository, openRepository, type Repository } from '../repository';
import { openSnapshotReader } from '../snapshot-reader';
import type { DiskSource } from '../snapshot-writer';
import type { SnapshotReference } from '../snapshots';
import { writeSnapshot } from '../write-snapshot';

/** Creates the directories of a repository that is not initialized. They are removed when the test finishes. */
export const createTestLocation = async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-restic-'));
  const controller = new AbortController();
  onTestFinished(() => {
    controller.abort();
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  const { signal } = controller;
  const path = join(dir, 'repository');
  const backend = createDirectoryBackend(path);
  await backend.createDirectories(signal);
  return { dir, path, backend, password: randomBytes(32).toString('hex'), clock: systemClock, signal };
};

/** Creates an empty repository. */
export const createTestRepository = async () => {
  const location = await createTestLocation();
  await initRepository(location);
  return { ...location, ...(await openRepository(location)) };
};

/** Writes a snapshot with a manifest and `content` as `disk0.raw`. */
export const backUp = (
  repository: Repository,
  content: Buffer,
  { readData, ...overrides }: Partial<DiskSource> & { readonly readData?: boolean } = {},
) =>
  writeSnapshot(repository, async (writer) => {
    await writer.addFile('manifest.json', Buffer.from('{}'));
    await writer.addFile('empty', Buffer.alloc(0));
    const read: DiskSource['read'] = async (target, offset) => void content.copy(target, 0, offset);
    const disk = await writer.addDisk({ name: 'disk0.raw', sizeBytes: content.length, read, ...overrides });
    return { ...disk, ...(await writer.commit({ hostname: 'web', tags: ['test'], timeMs: Date.now(), readData })) };
  });

/** Opens `disk0.raw` of a snapshot until the test finishes. */
export const openDisk = async (repository: Repository, snapshot: SnapshotReference, sizeBytes: number) => {
  const reader = await openSnapshotReader(repository, snapshot);
  onTestFinished(reader.close);
  return reader.openDisk({ name: 'disk0.raw', sizeBytes });
};

/** Reads all of `disk0.raw` from start to end, as a restore does. */
export const readDisk = async (repository: Repository, snapshot: SnapshotReference, sizeBytes: number) => {
  const disk = await openDisk(repository, snapshot, sizeBytes);
  const content = Buffer.alloc(sizeBytes, 'not read');
  for (let offset = 0; offset < sizeBytes; offset += MIB)
    await disk.read(content.subarray(offset, offset + MIB), offset);
  return content;
};

/** Returns a view of a repository, and a list to which the view adds the size of each file or range that it loads. */
export const recordLoads = (repository: Repository, type: 'data' | 'index') => {
  const sizes: number[] = [];
  const load: Repository['backend']['load'] = async (file, signal, range) => {
    const content = await repository.backend.load(file, signal, range);
    if (file.type === type) sizes.push(content?.length ?? 0);
    return content;
  };
  return { ...repository, backend: { ...repository.backend, load }, sizes };
};
