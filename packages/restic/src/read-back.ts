/** Verifies the stored data of a snapshot, except for what it shares with a snapshot that was verified before. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import pMap from 'p-map';
import { listIds } from './backend';
import type { BlobLocation } from './blob-index';
import { type BlobReader, decodeChunk, openBlobReader } from './blob-reader';
import { decodeBlob } from './blob-store';
import { computeId } from './crypto';
import { CHUNK_BYTES } from './disk-chunks';
import { loadNodes } from './disk-tree';
import { corruptPacksError } from './pack-index';
import type { Repository } from './repository';
import { getSnapshot, getVerifiedTreeId, type SnapshotReference } from './snapshots';

export type ReadBackOptions = {
  /** A snapshot of the same repository whose data was read back. It is ignored if it is gone or unreadable. */
  readonly verified?: SnapshotReference | undefined;
  readonly onProgress?: ((readBytes: number) => void) | undefined;
};
type Source = {
  readonly repository: Repository;
  readonly blobs: BlobReader;
  readonly snapshotId: string;
  readonly treeId: string;
};
type Blob = Pick<BlobLocation, 'id' | 'type'>;
/** `isIntact` has the result for each pack that was read. */
type Reading = Source & { readonly isIntact: Map<string, boolean>; readBytes: number };

/** Blobs are located in batches of this size, so that the memory does not grow with the disks. */
const BATCH_BLOBS = 4_096;
/** One pack is fetched while the other is decoded. */
const CONCURRENCY = 2;
const MAX_INDEX_RELOADS = 5;

/**
 * Checks the hash of every pack that holds new data, and decodes each new blob. A blob is new unless the same file of
 * the `verified` snapshot has it, regardless of which backup stored the blob.
 *
 * The cache can hide a corrupt index file. If there is one, all data is read as a node without a cache would read it.
 *
 * @returns The bytes that were fetched.
 * @throws AppError `REPOSITORY_CORRUPT` (with `data.packIds` if they are known), `NOT_FOUND`, or a backend's error.
 */
export const readBack = async (source: Source, options: ReadBackOptions): Promise<number> => {
  if (await hasIntactIndexFiles(source.repository)) return readNewBlobs(source, options);
  const repository = { ...source.repository, indexCache: undefined };
  const blobs = await openBlobReader(repository, source.snapshotId);
  return readNewBlobs({ ...source, repository, blobs }, { ...options, verified: undefined });
};

/** Only compares hashes, which costs far less than decoding the index. */
const hasIntactIndexFiles = async ({ backend, signal }: Repository): Promise<boolean> => {
  for (const name of await listIds(backend, 'index', signal)) {
    const content = await backend.load({ type: 'index', name }, signal);
    if (content !== null && computeId(content) !== name) return false;
  }
  return true;
};

const readNewBlobs = async (source: Source, { verified, onProgress }: ReadBackOptions): Promise<number> => {
  const reading: Reading = { ...source, isIntact: new Map(), readBytes: 0 };
  const knownTreeId = verified && (await getVerifiedTreeId(source.repository, verified).catch(ignoreUnreadable));
  const batch: Blob[] = [];
  for await (const blob of listNewBlobs(source.blobs, { treeId: source.treeId, knownTreeId }, new Set())) {
    if (batch.push(blob) < BATCH_BLOBS) continue;
    await verifyBlobs(reading, batch.splice(0));
    onProgress?.(reading.readBytes);
  }
  await verifyBlobs(reading, batch);
  return reading.readBytes;
};

const ignoreUnreadable = (error: unknown): undefined => {
  if (isAppError(error, 'NOT_FOUND') || isAppError(error, 'REPOSITORY_CORRUPT')) return undefined;
  throw error;
};

async function* listNewBlobs(
  blobs: BlobReader,
  { treeId, knownTreeId }: { readonly treeId: string; readonly knownTreeId: string | undefined },
  visited: Set<string>,
): AsyncGenerator<Blob> {
  if (treeId === knownTreeId || visited.has(treeId)) return;
  visited.add(treeId);
  yield { id: treeId, type: 'tree' };
  const nodes = await loadNodes(blobs, treeId);
  if (nodes === null)
    throw new AppError('REPOSITORY_CORRUPT', { message: `directory ${treeId.slice(0, 8)} of the backup is invalid` });
  const knownNodes = knownTreeId === undefined ? [] : await loadNodes(blobs, knownTreeId).catch(ignoreUnreadable);
  for (const { name, subtree, content } of nodes) {
    const known = knownNodes?.find((node) => node.name === name);
    if (subtree !== undefined) yield* listNewBlobs(blobs, { treeId: subtree, knownTreeId: known?.subtree }, visited);
    const knownIds = new Set(known?.content);
    for (const id of new Set(content)) if (!knownIds.has(id)) yield { id, type: 'data' };
  }
}

/** Finds an intact copy of each blob. There is no lock, so a prune can move a blob at any time. */
const verifyBlobs = async (reading: Reading, batch: readonly Blob[]): Promise<void> => {
  const { repository, blobs, isIntact } = reading;
  let lost = await readCopies(reading, batch);
  for (let count = 0; lost.length > 0 && count < MAX_INDEX_RELOADS && (await blobs.reloadIndex()); count += 1)
    lost = await readCopies(reading, lost);
  if (lost.length === 0) return;
  await getSnapshot(repository, reading.snapshotId);
  const packIds = new Set(lost.flatMap(({ id, type }) => blobs.locate(id, type).map(({ pack }) => pack)));
  const corruptIds = [...packIds].filter((pack) => isIntact.get(pack) === false);
  if (corruptIds.length > 0) throw corruptPacksError(repository, corruptIds);
  throw new AppError('REPOSITORY_CORRUPT', {
    message: `data of the backup is missing from the backup repository ${repository.backend.location}`,
  });
};

/** Tries the copies that the index lists, and returns the blobs that have no intact copy. */
const readCopies = async (reading: Reading, batch: readonly Blob[]): Promise<Blob[]> => {
  const { blobs, isIntact } = reading;
  const lost: Blob[] = [];
  for (let pending = batch; pending.length > 0;) {
    const packs = new Map<string, BlobLocation[]>();
    for (const blob of pending) {
      const copy = blobs.locate(blob.id, blob.type).find(({ pack }) => isIntact.get(pack) !== false);
      if (copy === undefined) lost.push(blob);
      else packs.getOrInsert(copy.pack, []).push(copy);
    }
    await pMap(packs, async ([pack, locations]) => isIntact.set(pack, await isPackIntact(reading, pack, locations)), {
      concurrency: CONCURRENCY,
    });
    pending = [...packs].flatMap(([pack, locations]) => (isIntact.get(pack) ? [] : locations));
  }
  return lost;
};

/** A pack is fetched as a whole only the first time. Its hash also covers its header and the MAC of each blob. */
const isPackIntact = async (reading: Reading, pack: string, locations: readonly BlobLocation[]): Promise<boolean> => {
  const { repository, isIntact } = reading;
  const start = Math.min(...locations.map(({ offset }) => offset));
  const end = Math.max(...locations.map(({ offset, length }) => offset + length));
  const range = isIntact.has(pack) ? { offset: start, length: end - start } : undefined;
  const content = await repository.backend.load({ type: 'data', name: pack }, repository.signal, range);
  if (content === null || (range === undefined && computeId(content) !== pack)) return false;
  reading.readBytes += content.length;
  for (const location of locations) {
    const offset = location.offset - (range?.offset ?? 0);
    const isChunk = location.type === 'data' && (location.uncompressed_length ?? 0) <= CHUNK_BYTES;
    const decode = isChunk ? decodeChunk : decodeBlob;
    if ((await decode(repository, location, content.subarray(offset, offset + location.length))) === null) return false;
  }
  return true;
};
