/**
 * Reads a VMA file as a stream. After the header, the file is a series of extents. Each extent describes up to 59
 * clusters of 64 KiB in any order, and contains their 4 KiB blocks that are not zero. The format has no end marker, but
 * it lists every cluster of every device exactly once, so only counting the clusters reveals truncation. Its checksums
 * cover the headers and not the data.
 */
import { invalidSourceError } from './source-text';
import {
  hasBytesAt,
  hasValidMd5,
  type Md5,
  parseVmaHeader,
  parseVmaHeaderSize,
  toView,
  VMA_HEADER,
  type VmaDevice,
  type VmaHeader,
} from './vma-header';

/**
 * Bytes of a device. `offset` is in bytes, and neither it nor the length has to be aligned. `data` is a view of a chunk
 * of the input. Writes never overlap or exceed their device, and everything that no write covers is zero.
 */
export type VmaWrite = { readonly device: VmaDevice; readonly offset: number; readonly data: Uint8Array };

export type VmaReader = {
  readonly header: VmaHeader;
  /** Can be iterated once. The devices are complete only if the iteration finishes without an error. */
  readonly writes: AsyncGenerator<VmaWrite, void>;
  /** Returns how much of all devices the extents so far describe, including zeros. */
  readonly getProgress: () => { readonly doneBytes: number; readonly totalBytes: number };
  /** Releases the input. Iterating `writes` does that too, however the iteration stops. */
  readonly close: () => Promise<void>;
};

type Input = ReturnType<typeof createInput>;
/** A device, with one bit for each cluster that an extent has described. */
type Tracker = { readonly device: VmaDevice; readonly clusters: number; readonly seen: Uint8Array; count: number };
/** Consecutive blocks in an extent that are also consecutive in their device. */
type Run = { readonly device: VmaDevice; readonly offset: number; length: number };

const VMA_BLOCK_BYTES = 4_096;
const VMA_CLUSTER_BYTES = 65_536;
/** The positions of the fields in the header of an extent, and the header's size. */
const VMA_EXTENT = { blockCount: 6, uuid: 8, md5: 24, clusters: 40, clusterBytes: 8, bytes: 512 } as const;
const EXTENT_MAGIC = [0x56, 0x4d, 0x41, 0x45];

/**
 * Reads the header of an uncompressed VMA file, and returns the rest as a stream. The reader holds one chunk of the
 * input and one bit for each cluster, and copies only headers.
 *
 * @param md5 - Null skips the checksums. That is only for a preview in a browser, which has no MD5.
 * @throws AppError `IMPORT_SOURCE_INVALID`, and the errors of `chunks`. Iterating `writes` throws the same errors.
 */
export const openVma = async (chunks: AsyncIterable<Uint8Array>, md5: Md5 | null): Promise<VmaReader> => {
  const input = createInput(chunks);
  const header = await readHeader(input, md5).catch(async (error: unknown) => {
    await input.close();
    throw error;
  });
  const trackers = header.devices.map((device): Tracker => {
    const clusters = Math.ceil(device.sizeBytes / VMA_CLUSTER_BYTES);
    return { device, clusters, seen: new Uint8Array(Math.ceil(clusters / 8)), count: 0 };
  });
  const getProgress = () => ({
    doneBytes: trackers.reduce(
      (sum, { device, count }) => sum + Math.min(device.sizeBytes, count * VMA_CLUSTER_BYTES),
      0,
    ),
    totalBytes: trackers.reduce((sum, { device }) => sum + device.sizeBytes, 0),
  });
  return { header, writes: readWrites(input, { uuid: header.uuid, md5, trackers }), getProgress, close: input.close };
};

const createInput = (chunks: AsyncIterable<Uint8Array>) => {
  const iterator = chunks[Symbol.asyncIterator]();
  let rest: Uint8Array = new Uint8Array(0);
  /** Returns up to `length` bytes without copying them. The result is empty only at the end of the input. */
  const take = async (length: number): Promise<Uint8Array> => {
    while (rest.length === 0) {
      const next = await iterator.next();
      if (next.done) return rest;
      rest = next.value;
    }
    const taken = rest.subarray(0, length);
    rest = rest.subarray(taken.length);
    return taken;
  };
  /** Fills `target`, and returns the part that was filled before the end of the input. */
  const fill = async (target: Uint8Array): Promise<Uint8Array> => {
    for (let filled = 0; filled < target.length;) {
      const taken = await take(target.length - filled);
      if (taken.length === 0) return target.subarray(0, filled);
      target.set(taken, filled);
      filled += taken.length;
    }
    return target;
  };
  return { take, fill, close: async (): Promise<void> => void (await iterator.return?.()) };
};

const readHeader = async (input: Input, md5: Md5 | null): Promise<VmaHeader> => {
  const start = await input.fill(new Uint8Array(VMA_HEADER.fixedBytes));
  const header = new Uint8Array(parseVmaHeaderSize(start));
  header.set(start);
  const rest = await input.fill(header.subarray(start.length));
  if (start.length + rest.length < header.length)
    throw invalidSourceError('the VMA file is truncated within its header');
  return parseVmaHeader(header, md5);
};

const corrupt = (reason: string) => invalidSourceError(`the VMA file is corrupt: ${reason}`);
const truncated = (reason: string) =>
  invalidSourceError(
    `the VMA file is truncated: ${reason}`,
    'Check that "vzdump" finished without an error and that the whole file was copied. Then import it again.',
  );

const markCluster = (tracker: Tracker, cluster: number): void => {
  const { device, clusters, seen } = tracker;
  if (cluster >= clusters) throw corrupt(`cluster ${cluster} is outside ${device.name}`);
  const bits = seen[cluster >>> 3] ?? 0;
  const bit = 1 << (cluster & 7);
  if (bits & bit) throw corrupt(`cluster ${cluster} of ${device.name} occurs twice`);
  seen[cluster >>> 3] = bits | bit;
  tracker.count += 1;
};

const verifyExtent = (extent: Uint8Array, uuid: Uint8Array, md5: Md5 | null): void => {
  if (extent.length < VMA_EXTENT.bytes) throw truncated('the header of the last extent is incomplete');
  if (!hasBytesAt(extent, 0, EXTENT_MAGIC)) throw corrupt('an extent does not start with its signature');
  if (md5 !== null && !hasValidMd5(extent, VMA_EXTENT.md5, md5))
    throw corrupt('the checksum of an extent does not match');
  if (!hasBytesAt(extent, VMA_EXTENT.uuid, uuid)) throw corrupt('an extent belongs to another backup');
};

/** Records the clusters of an extent, and returns the places of the data that follows the extent's header. */
const listRuns = (extent: DataView, trackers: ReadonlyMap<number, Tracker>): Run[] => {
  const runs: Run[] = [];
  let blocks = 0;
  for (let entry: number = VMA_EXTENT.clusters; entry < VMA_EXTENT.bytes; entry += VMA_EXTENT.clusterBytes) {
    const id = extent.getUint8(entry + 3);
    if (id === 0) continue;
    const tracker = trackers.get(id);
    if (tracker === undefined) throw corrupt(`an extent refers to the unknown device ${id}`);
    const { device } = tracker;
    const cluster = extent.getUint32(entry + 4);
    markCluster(tracker, cluster);
    let offset = cluster * VMA_CLUSTER_BYTES;
    for (let mask = extent.getUint16(entry); mask !== 0; mask >>>= 1, offset += VMA_BLOCK_BYTES) {
      if ((mask & 1) === 0) continue;
      blocks += 1;
      const last = runs.at(-1);
      if (last?.device === device && last.offset + last.length === offset) last.length += VMA_BLOCK_BYTES;
      else runs.push({ device, offset, length: VMA_BLOCK_BYTES });
    }
  }
  if (blocks !== extent.getUint16(VMA_EXTENT.blockCount)) throw corrupt('an extent has a wrong number of blocks');
  return runs;
};

async function* readWrites(
  input: Input,
  { uuid, md5, trackers }: { readonly uuid: Uint8Array; readonly md5: Md5 | null; readonly trackers: Tracker[] },
): AsyncGenerator<VmaWrite, void> {
  const trackersById = new Map(trackers.map((tracker) => [tracker.device.id, tracker]));
  const buffer = new Uint8Array(VMA_EXTENT.bytes);
  try {
    for (let extent = await input.fill(buffer); extent.length > 0; extent = await input.fill(buffer)) {
      verifyExtent(extent, uuid, md5);
      for (const { device, offset: start, length } of listRuns(toView(extent), trackersById))
        for (let offset = start; offset < start + length;) {
          const data = await input.take(start + length - offset);
          if (data.length === 0) throw truncated(`data of ${device.name} is missing`);
          // The last cluster of a device is padded.
          if (offset < device.sizeBytes) yield { device, offset, data: data.subarray(0, device.sizeBytes - offset) };
          offset += data.length;
        }
    }
    for (const { device, clusters, count } of trackers)
      if (count < clusters) throw truncated(`it contains ${count} of the ${clusters} clusters of ${device.name}`);
  } finally {
    await input.close();
  }
}
