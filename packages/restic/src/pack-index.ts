/** Reads a repository's index, and compares it with the packs that the destination really has. */

import { AppError } from '@quorate/core/errors/app-error';
import { REPOSITORY_PAGE_SIZE, ResticIdSchema } from '@quorate/core/vm-backups/repository-calls';
import * as z from 'zod';
import { listIds } from './backend';
import { computeId } from './crypto';
import { loadJson, type Repository } from './repository';

const IndexEntrySchema = z.object({
  id: ResticIdSchema,
  type: z.enum(['data', 'tree']),
  offset: z.uint32(),
  length: z.uint32(),
  /** Present only if the blob is compressed. */
  uncompressed_length: z.uint32().optional(),
});
const IndexedPackSchema = z.object({ id: ResticIdSchema, blobs: z.array(IndexEntrySchema) });
export const IndexFileSchema = z.object({ packs: z.array(IndexedPackSchema).nullish() });
export type IndexEntry = z.infer<typeof IndexEntrySchema>;
export type IndexedPack = z.infer<typeof IndexedPackSchema>;

/** The sizes in a pack's header, from "Pack Format" in restic's design document. `fixed` is the IV, MAC and length. */
const HEADER_BYTES = { fixed: 36, plainEntry: 37, compressedEntry: 41 };

/** Returns the packs that one index file lists. Throws `REPOSITORY_CORRUPT`. */
export const loadIndexFile = async (repository: Repository, name: string): Promise<IndexedPack[]> =>
  (await loadJson(repository, { type: 'index', name }, IndexFileSchema))?.packs ?? [];

/** Returns the size that a pack needs for its blobs and its header. */
export const getPackBytes = ({ blobs }: IndexedPack): number => {
  const getStoredBytes = (blob: IndexEntry): number =>
    blob.length + (blob.uncompressed_length ? HEADER_BYTES.compressedEntry : HEADER_BYTES.plainEntry);
  return blobs.reduce((sum, blob) => sum + getStoredBytes(blob), HEADER_BYTES.fixed);
};

/**
 * Lists the packs, and returns a function that is true for a missing or truncated pack. List the index files first,
 * because a concurrent backup stores its packs before their index.
 */
export const createSizeCheck = async ({ backend, signal }: Repository) => {
  const sizes = new Map((await backend.list('data', signal)).map(({ name, size }) => [name, size]));
  return (pack: IndexedPack | { readonly id: string; readonly sizeBytes: number }): boolean =>
    (sizes.get(pack.id) ?? 0) < ('blobs' in pack ? getPackBytes(pack) : pack.sizeBytes);
};

/** Builds the error whose `data.packIds` the caller passes to `repairIndex`. */
export const corruptPacksError = ({ backend }: Repository, packIds: readonly string[]): AppError =>
  new AppError('REPOSITORY_CORRUPT', {
    message: `the backup repository ${backend.location} has missing or corrupt packs, such as ${packIds[0]?.slice(0, 8)}`,
    data: { packIds: packIds.slice(0, REPOSITORY_PAGE_SIZE) },
  });

/**
 * Checks the size of every indexed pack, and the content of the packs that `shouldRead` selects. The caller must hold a
 * lock.
 *
 * @throws AppError `REPOSITORY_CORRUPT`, as built by `corruptPacksError`.
 */
export const requireIntactPacks = async (
  repository: Repository,
  shouldRead: (pack: IndexedPack) => boolean,
): Promise<void> => {
  const { backend, signal } = repository;
  const indexNames = await listIds(backend, 'index', signal);
  const isIncomplete = await createSizeCheck(repository);
  const isCorrupt = async ({ id }: IndexedPack): Promise<boolean> => {
    const content = await backend.load({ type: 'data', name: id }, signal);
    return content === null || computeId(content) !== id;
  };
  const packIds: string[] = [];
  for (const name of indexNames)
    for (const pack of await loadIndexFile(repository, name))
      if (isIncomplete(pack) || (shouldRead(pack) && (await isCorrupt(pack)))) packIds.push(pack.id);
  if (packIds.length > 0) throw corruptPacksError(repository, packIds);
};
