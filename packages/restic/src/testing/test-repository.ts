/** Creates temporary repositories and disks in memory for the tests of this package. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { onTestFinished } from 'vitest';
import { createDirectoryBackend } from '../directory-backend';
import { initRepository, openRepository, type Repository } from '../repository';
import type { DiskSource } from '../snapshot-writer';
import { writeSnapshot } from '../write-snapshot';

export const MIB = 2 ** 20;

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
