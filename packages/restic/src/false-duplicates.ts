/**
 * Protects a prune from false index entries. If the index lists a blob twice, `restic prune` keeps one copy without
 * reading it. A node with append access could otherwise make the prune remove the only real copy.
 */
import { tryParseJson } from '@quorate/core/text/json';
import { listIds } from './backend';
import { createPacker, decodeBlob } from './blob-store';
import { createIdSet } from './id-set';
import { type IndexEntry, type IndexedPack, IndexFileSchema } from './pack-index';
import { saveIndexFile } from './repair-index';
import { loadDecoded, type Repository } from './repository';

/**
 * Reads every blob that the index lists more than once. A pack's listing with an unreadable copy is removed, after its
 * readable blobs were stored again. The caller must hold the exclusive lock.
 *
 * @throws AppError `REPOSITORY_CORRUPT` for an index file that restic might read differently.
 */
export const removeFalseDuplicates = async (repository: Repository): Promise<void> => {
  const { backend, signal } = repository;
  const names = await listIds(backend, 'index', signal);
  const seenIds = createIdSet();
  const duplicateIds = createIdSet();
  let hasDuplicates = false;
  for (const name of names)
    for (const { blobs } of await loadUnambiguousIndex(repository, name))
      for (const { id } of blobs) {
        const isDuplicate = seenIds.has(id);
        hasDuplicates ||= isDuplicate;
        (isDuplicate ? duplicateIds : seenIds).add(id);
      }
  if (!hasDuplicates) return;
  for (const name of names) {
    const packs = await loadUnambiguousIndex(repository, name);
    const kept: IndexedPack[] = [];
    for (const pack of packs) if (!(await salvageIfFalse(repository, pack, duplicateIds.has))) kept.push(pack);
    if (kept.length === packs.length) continue;
    await saveIndexFile(repository, kept);
    await backend.remove({ type: 'index', name }, signal);
  }
};

/** restic's JSON parser ignores the case of keys and merges repeated keys. No honest writer produces either. */
const loadUnambiguousIndex = async (repository: Repository, name: string): Promise<IndexedPack[]> => {
  const index = await loadDecoded(repository, { type: 'index', name }, (json) => {
    const text = json.toString().trimEnd();
    const value = /[^a-z0-9_{}[\]":,]/.test(text) ? null : tryParseJson(text);
    return JSON.stringify(value) === text ? (IndexFileSchema.safeParse(value).data ?? null) : null;
  });
  return index?.packs ?? [];
};

/** Returns true if a duplicate in this listing is unreadable. The readable blobs are then stored again. */
const salvageIfFalse = async (
  repository: Repository,
  pack: IndexedPack,
  isDuplicate: (id: string) => boolean,
): Promise<boolean> => {
  const duplicates = pack.blobs.filter(({ id }) => isDuplicate(id));
  if (duplicates.length === 0) return false;
  const content = await repository.backend.load({ type: 'data', name: pack.id }, repository.signal);
  if (content === null) return true;
  const decode = (entry: IndexEntry) =>
    decodeBlob(repository, entry, content.subarray(entry.offset, entry.offset + entry.length));
  let isFalse = false;
  for (const entry of duplicates) isFalse ||= entry.offset + entry.length > content.length || !(await decode(entry));
  if (!isFalse) return false;
  const packer = createPacker(repository);
  try {
    for (const entry of pack.blobs) {
      const blob = await decode(entry);
      if (blob !== null) await packer.add({ id: entry.id, type: entry.type }, blob);
    }
    await packer.finish();
  } finally {
    packer.close();
  }
  return true;
};
