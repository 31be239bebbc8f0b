/**
 * Measures the space that only the snapshots of a qcow2 file use. QEMU's tools do not report it, and they would open the
 * files that the header names. Source of the layout: "Cluster mapping" in QEMU's description of the qcow2 format.
 */

type Qcow2File = {
  /** The start of the file, including the complete header. */
  readonly head: Buffer;
  /** The space that the file uses. */
  readonly sizeBytes: number;
  readonly read: (offset: number, bytes: number) => Promise<Buffer>;
};

const HEADER_OFFSETS = { version: 4, clusterBits: 20, l1Size: 36, l1Offset: 40, snapshotCount: 60, features: 72 };
const EXTENDED_L2_FEATURE = 16n;
const ENTRY_BYTES = 8;
const SUBCLUSTERS = 32;
/**
 * Bounds the memory that the header of an uploaded image can request. QEMU allows an L1 table of 32 MiB, but 1 MiB
 * covers a disk of 64 TiB with the default cluster size.
 */
const LIMITS = { minClusterBits: 9, maxClusterBits: 21, l1Bytes: 2 ** 20 };
/** The header, the L1 table, the reference count table and its first block. */
const METADATA_CLUSTERS = 4;

/**
 * Subtracts the clusters of the disk's current content from the size of the file. The result is approximate while a VM
 * writes to the disk, because QEMU caches the tables.
 *
 * @param hasTime - Called before each table is read. The tables of a full disk take 128 KiB per GiB.
 * @returns Bytes, undefined if the file has no snapshots, or null if the time ran out or the header is invalid.
 */
export const measureSnapshotBytes = async (
  { head, sizeBytes, read }: Qcow2File,
  hasTime: () => boolean,
): Promise<number | null | undefined> => {
  if (head.readUInt32BE(HEADER_OFFSETS.snapshotCount) === 0) return undefined;
  const clusterBits = head.readUInt32BE(HEADER_OFFSETS.clusterBits);
  const l1Bytes = head.readUInt32BE(HEADER_OFFSETS.l1Size) * ENTRY_BYTES;
  const features = head.readUInt32BE(HEADER_OFFSETS.version) < 3 ? 0n : head.readBigUInt64BE(HEADER_OFFSETS.features);
  const isValid =
    clusterBits >= LIMITS.minClusterBits && clusterBits <= LIMITS.maxClusterBits && l1Bytes <= LIMITS.l1Bytes;
  if (!isValid || !hasTime()) return null;
  const countClusters = (features & EXTENDED_L2_FEATURE) === 0n ? countWholeClusters : countPartialClusters;
  const clusterBytes = 2 ** clusterBits;
  const l1Table = await read(Number(head.readBigUInt64BE(HEADER_OFFSETS.l1Offset)), l1Bytes);
  let clusters = METADATA_CLUSTERS;
  for (const l2Offset of listClusterOffsets(l1Table)) {
    if (!hasTime()) return null;
    clusters += 1 + countClusters(await read(l2Offset, clusterBytes));
  }
  return Math.max(0, Math.round(sizeBytes - clusters * clusterBytes));
};

const countWholeClusters = (l2Table: Buffer): number => listClusterOffsets(l2Table).length;

/** An extended L2 entry is twice as long, and its last four bytes have one bit for each allocated subcluster. */
const countPartialClusters = (l2Table: Buffer): number => {
  let subclusters = 0;
  for (let end = 2 * ENTRY_BYTES; end <= l2Table.length; end += 2 * ENTRY_BYTES)
    for (let bits = l2Table.readInt32BE(end - 4); bits !== 0; bits &= bits - 1) subclusters += 1;
  return subclusters / SUBCLUSTERS;
};

/** Returns the file offsets (bits 9 to 55) of the entries of an L1 or L2 table that refer to a cluster. */
const listClusterOffsets = (table: Buffer): number[] => {
  const offsets: number[] = [];
  for (let position = 0; position + ENTRY_BYTES <= table.length; position += ENTRY_BYTES) {
    const offset = Math.floor(table.readUIntBE(position + 1, 6) / 2) * 512;
    if (offset > 0) offsets.push(offset);
  }
  return offsets;
};
