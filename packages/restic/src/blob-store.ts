/** Deduplicates blobs against the repository's index, and writes new blobs to packs and index files. */
import { createMutex } from '@quorate/kit/mutex';
import { listIds, requireSupportedSize } from './backend';
import { listIndexFiles, loadIndex } from './blob-index';
import { createCompressor, decompress } from './compression';
import { computeId, decrypt, encrypt } from './crypto';
import { createIdSet } from './id-set';
import {
  corruptPacksError,
  createSizeCheck,
  type IndexEntry,
  type IndexedPack,
  requireIntactPacks,
} from './pack-index';
import { encodeJson, type Repository } from './repository';

type Pack = { buffer: Buffer; readonly blobs: IndexEntry[]; sizeBytes: number };

/** A pack is closed when it reaches this size. */
const PACK_BYTES = 8 * 2 ** 20;
/** An index file is written after this many blobs or packs. A retry of a failed backup reuses the indexed data. */
const INDEX_LIMITS = { blobs: 20_000, packs: 128 };

export type BlobStore = Awaited<ReturnType<typeof openBlobStore>>;

/** Decrypts and decompresses a blob. Returns null if the blob is corrupt. */
export const decodeBlob = async ({ key }: Repository, entry: IndexEntry, stored: Buffer): Promise<Buffer | null> => {
  const plaintext = await decrypt(key, stored);
  if (plaintext === null) return null;
  const content = entry.uncompressed_length ? await decompress(plaintext).catch(() => null) : plaintext;
  return content !== null && computeId(content) === entry.id ? content : null;
};

/**
 * Reads the index. The caller must hold a lock from before this call until the snapshot is written.
 *
 * @throws AppError `REPOSITORY_CORRUPT`. A backup also fails if the index lists a missing or truncated pack.
 */
export const openBlobStore = async (repository: Repository, purpose: 'backup' | 'restore') => {
  const { backend, signal } = repository;
  const indexFiles = await listIndexFiles(repository);
  const index = await loadIndex(repository, indexFiles, 'throw');
  if (purpose === 'backup') {
    const isIncomplete = await createSizeCheck(repository);
    for (const pack of index.listPacks()) if (isIncomplete(pack)) throw corruptPacksError(repository, [pack.id]);
  }
  const addedDataIds = createIdSet();
  /** The trees that this store has read or written. The index alone does not show that a tree is readable. */
  const intactTreeIds = new Set<string>();
  const packer = createPacker(repository);
  const hasData = (id: string): boolean => index.has(id, 'data') || addedDataIds.has(id);
  /** Returns a tree blob, or null if it is missing or corrupt. */
  const loadTree = async (id: string): Promise<Buffer | null> => {
    for (const entry of index.find(id, 'tree')) {
      const stored = await backend.load({ type: 'data', name: entry.pack }, signal, entry);
      const tree = stored && (await decodeBlob(repository, entry, stored));
      if (tree === null) {
        // A second copy would not be enough, because a prune may keep the corrupt copy.
        if (purpose === 'backup') await requireIntactPacks(repository, ({ id: packId }) => packId === entry.pack);
        continue;
      }
      intactTreeIds.add(id);
      return tree;
    }
    return null;
  };
  /** Stores a tree blob unless a readable copy exists, and returns its ID. */
  const saveTree = async (tree: Buffer): Promise<string> => {
    // A larger tree could be stored in compressed form, but not read.
    requireSupportedSize(tree.length);
    const id = computeId(tree);
    if (intactTreeIds.has(id) || (await loadTree(id)) !== null) return id;
    intactTreeIds.add(id);
    await packer.add({ id, type: 'tree' }, tree);
    return id;
  };
  return {
    close: packer.close,
    hasData,
    loadTree,
    saveTree,
    /** Stores a data blob unless it exists, and returns its ID. The caller may reuse `content` afterward. */
    saveData: async (content: Uint8Array): Promise<string> => {
      const id = computeId(content);
      if (hasData(id)) return id;
      addedDataIds.add(id);
      await packer.add({ id, type: 'data' }, content);
      return id;
    },
    /** Stores the root tree, and returns when all packs and then their index are durable. */
    finish: async (tree: Buffer): Promise<{ readonly treeId: string; readonly addedBytes: number }> => ({
      treeId: await saveTree(tree),
      addedBytes: await packer.finish(),
    }),
    /** Returns false if an index file that was used for deduplication has been removed. */
    isIndexIntact: async (): Promise<boolean> => {
      const currentNames = new Set(await listIds(backend, 'index', signal));
      return indexFiles.every(({ name }) => currentNames.has(name));
    },
  };
};

/** Fills one buffer while the other buffer is uploaded. After one failure, `finish` fails too. */
export const createPacker = ({ backend, key, signal }: Repository) => {
  const serialize = createMutex();
  const unindexed: IndexedPack[] = [];
  const compressor = createCompressor();
  // A pack must not contain both data and trees.
  const openPacks = { data: createPack(Buffer.alloc(0)), tree: createPack(Buffer.alloc(0)) };
  let uploadBuffer: Buffer = Buffer.alloc(0);
  let uploading = Promise.resolve();
  let addedBytes = 0;
  const saveFile = async (type: 'data' | 'index', content: Buffer): Promise<string> => {
    requireSupportedSize(content.length);
    const name = computeId(content);
    await backend.save({ type, name }, content, signal);
    addedBytes += content.length;
    return name;
  };
  const saveIndex = async (): Promise<void> => {
    if (unindexed.length > 0) await saveFile('index', await encodeJson(key, { packs: unindexed.splice(0) }));
  };
  const upload = async (closed: Pack): Promise<void> => {
    const { blobs } = closed;
    const header = Buffer.concat(await encrypt(key, Buffer.concat(blobs.flatMap(encodeHeaderEntry))));
    append(closed, [header, uint32(header.length)]);
    unindexed.push({ id: await saveFile('data', closed.buffer.subarray(0, closed.sizeBytes)), blobs });
    const blobCount = unindexed.reduce((sum, entry) => sum + entry.blobs.length, 0);
    if (blobCount >= INDEX_LIMITS.blobs || unindexed.length >= INDEX_LIMITS.packs) await saveIndex();
  };
  const closePack = async (type: IndexEntry['type']): Promise<void> => {
    await uploading;
    const pack = openPacks[type];
    if (pack.blobs.length === 0) return;
    uploading = upload(pack);
    // The next call of `closePack` or `finish` throws the error.
    uploading.catch(() => undefined);
    openPacks[type] = createPack(uploadBuffer);
    uploadBuffer = pack.buffer;
  };
  return {
    close: compressor.close,
    add: (blob: Pick<IndexEntry, 'id' | 'type'>, content: Uint8Array): Promise<void> =>
      serialize(async () => {
        const compressed = await compressor.compress(content);
        const pack = openPacks[blob.type];
        const offset = pack.sizeBytes;
        append(pack, await encrypt(key, ...(compressed ?? [content])));
        const uncompressedLength = compressed === null ? undefined : content.length;
        pack.blobs.push({ ...blob, offset, length: pack.sizeBytes - offset, uncompressed_length: uncompressedLength });
        if (pack.sizeBytes >= PACK_BYTES || pack.blobs.length >= INDEX_LIMITS.blobs) await closePack(blob.type);
      }, signal),
    finish: async (): Promise<number> => {
      await closePack('data');
      await closePack('tree');
      await uploading;
      await saveIndex();
      return addedBytes;
    },
  };
};

const createPack = (buffer: Buffer): Pack => ({ buffer, blobs: [], sizeBytes: 0 });

const append = (pack: Pack, parts: readonly Buffer[]): void => {
  const neededBytes = parts.reduce((sum, part) => sum + part.length, pack.sizeBytes);
  if (neededBytes > pack.buffer.length) pack.buffer = Buffer.concat([pack.buffer], neededBytes + PACK_BYTES + 2 ** 20);
  for (const part of parts) pack.sizeBytes += part.copy(pack.buffer, pack.sizeBytes);
};

/** Encodes one entry of a pack header. Bit 0 of the first byte marks a tree, and bit 1 a compressed blob. */
const encodeHeaderEntry = ({ id, type, length, uncompressed_length: uncompressedLength }: IndexEntry): Buffer[] => {
  const typeBit = type === 'tree' ? 1 : 0;
  return uncompressedLength === undefined
    ? [Buffer.of(typeBit), uint32(length), Buffer.from(id, 'hex')]
    : [Buffer.of(typeBit | 2), uint32(length), uint32(uncompressedLength), Buffer.from(id, 'hex')];
};

const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
};
