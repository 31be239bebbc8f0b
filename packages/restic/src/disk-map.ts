/** Holds the list of a stored disk's data chunks in 36 bytes per chunk. Holes need no memory. */
import { CHUNK_BYTES, createChunkDecoder } from './disk-chunks';
import { type DiskFile, findParts, PARTS_PER_GROUP, type StoredPart, type TreeNode } from './disk-tree';

/** The number of each data chunk, counted from the start of the part or the disk, and the IDs of these chunks. */
type DataChunks = { readonly numbers: Uint32Array; readonly ids: Buffer };
export type DiskMap = ReturnType<typeof createDiskMap>;

const ID_BYTES = 32;

/** Reads the chunk lists of a disk. Returns null if the root directory has no readable disk of this name and size. */
export const loadDiskMap = async (
  blobs: Parameters<typeof findParts>[0],
  rootNodes: readonly TreeNode[],
  disk: DiskFile,
): Promise<DiskMap | null> => {
  const parts = await findParts(blobs, rootNodes, disk);
  if (parts === null) return null;
  const toChunks = createChunkDecoder();
  const loadPart = async ({ loadContent, sizeBytes }: StoredPart): Promise<DataChunks | null> => {
    const chunks = toChunks(await loadContent(), sizeBytes);
    if (chunks === null) return null;
    const numbers = Uint32Array.from(chunks.keys()).filter((number) => chunks[number] !== null);
    // `join` omits the holes.
    return { numbers, ids: Buffer.from(chunks.join(''), 'hex') };
  };
  // Equal parts, such as all holes, are read only once.
  const toKey = ({ treeId, sizeBytes }: StoredPart): string => `${treeId}/${sizeBytes}`;
  const distinct = [...new Map(parts.map((part) => [toKey(part), part])).values()];
  const loaded = new Map<string, DataChunks | null>();
  for (let start = 0; start < distinct.length; start += PARTS_PER_GROUP) {
    const batch = distinct.slice(start, start + PARTS_PER_GROUP);
    await Promise.all(batch.map(async (part) => loaded.set(toKey(part), await loadPart(part))));
  }
  const count = parts.reduce((sum, part) => sum + (loaded.get(toKey(part))?.numbers.length ?? 0), 0);
  const all = { numbers: new Uint32Array(count), ids: Buffer.alloc(count * ID_BYTES) };
  let position = 0;
  for (const part of parts) {
    const chunks = loaded.get(toKey(part));
    if (!chunks) return null;
    chunks.ids.copy(all.ids, position * ID_BYTES);
    for (const number of chunks.numbers) {
      all.numbers[position] = part.offset / CHUNK_BYTES + number;
      position += 1;
    }
  }
  return createDiskMap(all, disk.sizeBytes);
};

/** A position is an index into the list of data chunks, so the chunks around a hole have consecutive positions. */
const createDiskMap = ({ numbers, ids }: DataChunks, sizeBytes: number) => {
  const extents: { offset: number; length: number }[] = [];
  for (const number of numbers) {
    const offset = number * CHUNK_BYTES;
    const length = Math.min(CHUNK_BYTES, sizeBytes - offset);
    const last = extents.at(-1);
    if (last !== undefined && last.offset + last.length === offset) last.length += length;
    else extents.push({ offset, length });
  }
  return {
    count: numbers.length,
    extents,
    /** Returns the position of the first data chunk whose number is at least `number`. */
    countBefore: (number: number): number => {
      let low = 0;
      let high = numbers.length;
      while (low < high) {
        const middle = Math.floor((low + high) / 2);
        if ((numbers[middle] ?? 0) < number) low = middle + 1;
        else high = middle;
      }
      return low;
    },
    getOffset: (position: number): number => (numbers[position] ?? 0) * CHUNK_BYTES,
    /** Returns the blob IDs from the position `start` up to, but not including, `end`. */
    getIds: (start: number, end: number): string[] =>
      Array.from({ length: end - start }, (_, index) =>
        ids.toString('hex', (start + index) * ID_BYTES, (start + index + 1) * ID_BYTES),
      ),
  };
};
