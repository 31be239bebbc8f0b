/**
 * Restores a disk without its holes. `restic dump` outputs every zero of a file, which takes hours for a large and
 * mostly empty disk. restic therefore dumps a temporary snapshot, whose file lists only the disk's other chunks. That
 * snapshot exists only in this process's memory.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { Backend, FileHandle } from './backend';
import { openBlobStore } from './blob-store';
import { dumpFile, getVerifiedTreeId, type SnapshotFile } from './commands';
import { computeId } from './crypto';
import { listDataChunks } from './disk-chunks';
import { withLock } from './lock';
import { encodeJson, type Repository } from './repository';
import { encodeTree, findFileContent } from './write-snapshot';

export type SnapshotDisk = SnapshotFile & { readonly sizeBytes: number };

const corruptError = ({ name, sizeBytes }: SnapshotDisk): AppError =>
  new AppError('REPOSITORY_CORRUPT', {
    message: `the backup has no readable file ${name} with a size of ${sizeBytes} bytes`,
    data: { isFinal: true },
  });

/**
 * Streams the chunks of a file that `writeSnapshot` has stored, in order. All other bytes of the file are zero. Each
 * `data` overwrites the previous one, and `percent` is the share of the chunks that has been read.
 *
 * @throws AppError `REPOSITORY_CORRUPT` if the snapshot has no such file of this size, or an error of `dumpFile`.
 */
export async function* dumpDisk(program: string, stored: Repository, disk: SnapshotDisk) {
  const repository = { ...stored, backend: withChangesInMemory(stored.backend) };
  const { snapshotId, chunks } = await withLock(stored, 'optional', ({ signal }) =>
    writeSnapshotWithoutHoles({ ...repository, signal }, disk),
  );
  const buffer = Buffer.alloc(chunks[0]?.length ?? 0);
  let index = 0;
  let filled = 0;
  for await (const output of dumpFile(program, repository, { snapshotId, name: disk.name }))
    for (let used = 0; used < output.length; ) {
      const chunk = chunks[index];
      if (chunk === undefined) throw corruptError(disk);
      const data = buffer.subarray(0, chunk.length);
      const copied = output.copy(data, filled, used);
      used += copied;
      filled = (filled + copied) % data.length;
      if (filled > 0) continue;
      index += 1;
      yield { offset: chunk.offset, data, percent: Math.floor((100 * index) / chunks.length) };
    }
  if (index < chunks.length) throw corruptError(disk);
}

const writeSnapshotWithoutHoles = async (repository: Repository, disk: SnapshotDisk) => {
  const { backend, key, signal } = repository;
  const storedTreeId = await getVerifiedTreeId(repository, disk);
  const blobs = await openBlobStore(repository, 'restore');
  const content = await findFileContent(blobs, storedTreeId, disk);
  const chunks = content && listDataChunks(content, disk.sizeBytes);
  if (chunks === null || !content?.every((id) => blobs.hasData(id))) throw corruptError(disk);
  const time = new Date(0).toISOString();
  const size = chunks.reduce((sum, { length }) => sum + length, 0);
  const { treeId } = await blobs
    .finish(encodeTree([{ name: disk.name, size, content: chunks.map(({ id }) => id) }], time))
    .finally(blobs.close);
  const snapshot = await encodeJson(key, { time, tree: treeId, paths: ['/'] });
  const snapshotId = computeId(snapshot);
  await backend.save({ type: 'snapshots', name: snapshotId }, snapshot, signal);
  return { snapshotId, chunks };
};

/** Returns a view of a backend that keeps all new files except locks in memory. */
const withChangesInMemory = (backend: Backend): Backend => {
  const added: (FileHandle & { readonly content: Buffer })[] = [];
  return {
    ...backend,
    save: async (file, content, signal) =>
      file.type === 'locks'
        ? backend.save(file, content, signal)
        : void added.push({ ...file, content: Buffer.from(content) }),
    load: async (file, signal, range) => {
      const found = added.find(({ type, name }) => type === file.type && name === file.name);
      if (found === undefined) return backend.load(file, signal, range);
      return range === undefined ? found.content : found.content.subarray(range.offset, range.offset + range.length);
    },
    list: async (type, signal) => [
      ...(await backend.list(type, signal)),
      ...added.filter((file) => file.type === type).map(({ name, content }) => ({ name, size: content.length })),
    ],
  };
};
