/** Deduplicates blobs against the repository's index, and writes new blobs to packs and index files. */
import { createMutex } from '@quorate/kit/mutex';
import { listIds, requireSupportedSize } from './backend';
import { createCompressor, decompress } from './compression';
import { computeId, decrypt, encrypt } from './crypto';
import { createIdSet } from './id-set';
import { corruptPacksError, createSizeCheck, type IndexEntry, type IndexedPack, loadIndexFile } from './pack-index';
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
  const dataIds = createIdSet();
  const trees = new Map<string, IndexEntry & { readonly pack: string }>();
  const indexNames = await listIds(backend, 'index', signal);
  const isIncomplete = purpose === 'backup' ? await createSizeCheck(repository) : () => false;
  for (const name of indexNames) {
    for (const pack of await loadIndexFile(repository, name)) {
      if (isIncomplete(pack)) throw corruptPacksError(repository, [pack.id]);
      for (const blob of pack.blobs)
        if (blob.type === 'data') dataIds.add(blob.id);
        else trees.set(blob.id, { ...blob, pack: pack.id });
    }
  }
  const packer = createPacker(repository);
  /** Returns a tree blob, or null if it is missing or corrupt. */
  const loadTree = async (id: string): Promise<Buffer | null> => {
    const entry = trees.get(id);
    if (entry === undefined) return null;
    const stored = await backend.load({ type: 'data', name: entry.pack }, signal, entry);
    return stored === null ? null : decodeBlob(repository, entry, stored);
  };
  return {
    close: packer.close,
    hasData: dataIds.has,
    loadTree,
    /** Stores a data blob unless it exists, and returns its ID. The caller may reuse `content` afterward. */
    saveData: async (content: Uint8Array): Promise<string> => {
      const id = computeId(content);
      if (dataIds.has(id)) return id;
      dataIds.add(id);
      await packer.add({ id, type: 'data' }, content);
      return id;
    },
    /** Stores the root tree, and returns when all packs and then their index are durable. */
    finish: async (tree: Buffer): Promise<{ readonly treeId: string; readonly addedBytes: number }> => {
      // A larger tree could be stored in compressed form, but not read.
      requireSupportedSize(tree.length);
      const treeId = computeId(tree);
      // A pack must not contain both data and trees.
      await packer.closePack();
      if ((await loadTree(treeId)) === null) await packer.add({ id: treeId, type: 'tree' }, tree);
      return { treeId, addedBytes: await packer.finish() };
    },
    /** Returns false if an index file that was used for deduplication has been removed. */
    isIndexIntact: async (): Promise<boolean> => {
      const currentNames = new Set(await listIds(backend, 'index', signal));
      return indexNames.every((name) => currentNames.has(name));
    },
  };
};

/** Fills one buffer while the other buffer is uploaded. After one failure, `finish` fails too. */
export const createPacker = ({ backend, key, signal }: Repository) => {
  const serialize = createMutex();
  const unindexed: IndexedPack[] = [];
  const compressor = createCompressor();
  let pack: Pack = { buffer: Buffer.alloc(0), blobs: [], sizeBytes: 0 };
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
  const closePack = async (): Promise<void> => {
    await uploading;
    if (pack.blobs.length === 0) return;
    uploading = upload(pack);
    // The next call of `closePack` or `finish` throws the error.
    uploading.catch(() => undefined);
    const freeBuffer = uploadBuffer;
    uploadBuffer = pack.buffer;
    pack = { buffer: freeBuffer, blobs: [], sizeBytes: 0 };
  };
  return {
    closePack,
    close: compressor.close,
    add: (blob: Pick<IndexEntry, 'id' | 'type'>, content: Uint8Array): Promise<void> =>
      serialize(async () => {
        const compressed = await compressor.compress(content);
        const offset = pack.sizeBytes;
        append(pack, await encrypt(key, ...(compressed ?? [content])));
        const uncompressedLength = compressed === null ? undefined : content.length;
        pack.blobs.push({ ...blob, offset, length: pack.sizeBytes - offset, uncompressed_length: uncompressedLength });
        if (pack.sizeBytes >= PACK_BYTES || pack.blobs.length >= INDEX_LIMITS.blobs) await closePack();
      }, signal),
    finish: async (): Promise<number> => {
      await closePack();
      await uploading;
      await saveIndex();
      return addedBytes;
    },
  };
};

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
