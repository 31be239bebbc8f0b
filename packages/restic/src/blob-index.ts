/**
 * Holds a repository's index outside the JavaScript heap, in about 60 bytes per blob.
 *
 * Each index file becomes one table, which is also the form in which `index-cache.ts` stores it. A table consists of the
 * number of packs, a record for each pack, and a record for each blob. All numbers have 32 bits and are little-endian.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import { isId, type ListedFile } from './backend';
import { getPackBytes, type IndexEntry, type IndexedPack, loadIndexFile } from './pack-index';
import type { Repository } from './repository';

export type BlobLocation = IndexEntry & { readonly pack: string };
export type BlobIndex = Awaited<ReturnType<typeof loadIndex>>;

const ID_BYTES = 32;
const HEADER_BYTES = 4;
/** The offsets of the fields that follow the ID in a record, and the size of the record. */
const PACK = { sizeBytes: 32, recordBytes: 36 };
/** `packAndType` is twice the number of the pack, plus 1 for a tree. An uncompressed blob has a `plainLength` of 0. */
const BLOB = { packAndType: 32, offset: 36, length: 40, plainLength: 44, recordBytes: 48 };
const SLOTS_PER_BLOB = 1.5;
const CONCURRENT_LOADS = 4;
const BLOBS_PER_YIELD = 2 ** 16;

/** Lists the complete index files, sorted by name. */
export const listIndexFiles = async ({ backend, signal }: Repository): Promise<ListedFile[]> =>
  (await backend.list('index', signal)).filter(({ name }) => isId(name)).sort((a, b) => (a.name < b.name ? -1 : 1));

/**
 * Reads the index files from the repository's cache or from the destination.
 *
 * @param files - All files that `listIndexFiles` has returned. The cache removes every other file.
 * @param onCorrupt - With `skip`, the blobs of a corrupt index file are missing from the result.
 * @throws AppError `REPOSITORY_CORRUPT` or an error of the backend.
 */
export const loadIndex = async (repository: Repository, files: readonly ListedFile[], onCorrupt: 'throw' | 'skip') => {
  const cache = await repository.indexCache?.open(repository, files);
  const loadTable = async (file: ListedFile): Promise<Buffer> => {
    repository.signal.throwIfAborted();
    const cached = await cache?.load(file);
    if (cached) return cached;
    const packs = await loadIndexFile(repository, file.name).catch((error: unknown) =>
      onCorrupt === 'skip' && isAppError(error, 'REPOSITORY_CORRUPT') ? [] : Promise.reject(error),
    );
    const table = encodeTable(packs);
    // A file without packs may only have been unreadable.
    if (packs.length > 0) await cache?.save(file, table);
    return table;
  };
  const tables: Buffer[] = [];
  for (let start = 0; start < files.length; start += CONCURRENT_LOADS)
    tables.push(...(await Promise.all(files.slice(start, start + CONCURRENT_LOADS).map(loadTable))));
  const findRecords = await createLookup(tables);
  return {
    /** The files that were readable and list at least one pack. */
    loadedFiles: files.filter((_, number) => tables[number]?.length !== HEADER_BYTES),
    has: (id: string, type: IndexEntry['type']): boolean =>
      findRecords(id).some(({ table, at }) => getType(table, at) === type),
    /** Returns every copy of a blob. */
    find: (id: string, type: IndexEntry['type']): BlobLocation[] =>
      findRecords(id)
        .filter(({ table, at }) => getType(table, at) === type)
        .map(({ table, at }) => ({ id, type, ...decodeLocation(table, at) })),
    /** Yields each pack with the size that its blobs and its header need. */
    *listPacks(): Generator<{ readonly id: string; readonly sizeBytes: number }> {
      for (const table of tables)
        for (let at = HEADER_BYTES; at < getBlobsStart(table); at += PACK.recordBytes)
          yield { id: table.toString('hex', at, at + ID_BYTES), sizeBytes: table.readUInt32LE(at + PACK.sizeBytes) };
    },
  };
};

const encodeTable = (packs: readonly IndexedPack[]): Buffer => {
  const blobCount = packs.reduce((sum, { blobs }) => sum + blobs.length, 0);
  const table = Buffer.alloc(HEADER_BYTES + packs.length * PACK.recordBytes + blobCount * BLOB.recordBytes);
  table.writeUInt32LE(packs.length);
  let at = getBlobsStart(table);
  for (const [number, pack] of packs.entries()) {
    const packAt = HEADER_BYTES + number * PACK.recordBytes;
    table.write(pack.id, packAt, 'hex');
    table.writeUInt32LE(Math.min(getPackBytes(pack), 2 ** 32 - 1), packAt + PACK.sizeBytes);
    for (const blob of pack.blobs) {
      table.write(blob.id, at, 'hex');
      table.writeUInt32LE(2 * number + (blob.type === 'tree' ? 1 : 0), at + BLOB.packAndType);
      table.writeUInt32LE(blob.offset, at + BLOB.offset);
      table.writeUInt32LE(blob.length, at + BLOB.length);
      table.writeUInt32LE(blob.uncompressed_length ?? 0, at + BLOB.plainLength);
      at += BLOB.recordBytes;
    }
  }
  return table;
};

const getBlobsStart = (table: Buffer): number => HEADER_BYTES + table.readUInt32LE(0) * PACK.recordBytes;

const getType = (table: Buffer, at: number): IndexEntry['type'] =>
  table.readUInt32LE(at + BLOB.packAndType) % 2 === 1 ? 'tree' : 'data';

const decodeLocation = (table: Buffer, at: number) => {
  const packAt = HEADER_BYTES + Math.floor(table.readUInt32LE(at + BLOB.packAndType) / 2) * PACK.recordBytes;
  return {
    pack: table.toString('hex', packAt, packAt + ID_BYTES),
    offset: table.readUInt32LE(at + BLOB.offset),
    length: table.readUInt32LE(at + BLOB.length),
    uncompressed_length: table.readUInt32LE(at + BLOB.plainLength) || undefined,
  };
};

/** Builds a hash table with linear probing over the blobs of all tables. Returns a function that finds an ID's records. */
const createLookup = async (tables: readonly Buffer[]) => {
  const blobCount = tables.reduce((sum, table) => sum + (table.length - getBlobsStart(table)) / BLOB.recordBytes, 0);
  const capacity = Math.ceil(blobCount * SLOTS_PER_BLOB) + 1;
  // A slot holds the number of a table and the offset of a record. No record has the offset 0, which marks a free slot.
  const tableNumbers = new Uint32Array(capacity);
  const offsets = new Uint32Array(capacity);
  let addedCount = 0;
  for (const [number, table] of tables.entries())
    for (let at = getBlobsStart(table); at < table.length; at += BLOB.recordBytes) {
      let slot = table.readUInt32LE(at) % capacity;
      while (offsets[slot] !== 0) slot = (slot + 1) % capacity;
      tableNumbers[slot] = number;
      offsets[slot] = at;
      addedCount += 1;
      if (addedCount % BLOBS_PER_YIELD === 0) await yieldToEventLoop();
    }
  const key = Buffer.alloc(ID_BYTES);
  return (id: string) => {
    key.write(id, 'hex');
    const prefix = key.readUInt32LE(0);
    const records: { readonly table: Buffer; readonly at: number }[] = [];
    for (let slot = prefix % capacity; offsets[slot] !== 0; slot = (slot + 1) % capacity) {
      const table = tables[tableNumbers[slot] ?? 0];
      const at = offsets[slot] ?? 0;
      if (table?.readUInt32LE(at) === prefix && key.compare(table, at, at + ID_BYTES) === 0)
        records.push({ table, at });
    }
    return records;
  };
};
