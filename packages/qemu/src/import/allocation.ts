/**
 * Reads the allocation tables of qcow2 and VMDK files to find out how long the file must be. QEMU reads data beyond the
 * end of a file as zeros, and `qemu-img check` does not report a file that ends within its last cluster.
 */

/** A file that is being imported. `read` fills the part of the result that is beyond the end of the file with zeros. */
export type ImageFile = {
  readonly name: string;
  readonly sizeBytes: number;
  readonly read: (offset: number, bytes: number) => Promise<Buffer>;
};

const SECTOR = 512;
/** The limit of QEMU for a qcow2 L1 table. It also bounds the memory that a hostile header can request here. */
const MAX_TABLE_BYTES = 32 * 2 ** 20;
const QCOW2 = { offsetMask: 0x00ff_ffff_ffff_fe00n, isCompressed: 1n << 62n, isZero: 1n, hasSubclusters: 16n };
const SUBCLUSTERS = 32;
const VMDK = { directoryAtEnd: 2n ** 64n - 1n, isCompressed: 1 << 16, maxTableEntries: 512, markerBytes: 12 };

/**
 * Returns the minimum size in bytes of a qcow2 file, by the tables of its current state (QEMU's
 * docs/interop/qcow2.txt). The file must have passed `qemu-img check`, which rules out oversized and repeated tables.
 */
export const findQcow2End = async (file: ImageFile): Promise<number> => {
  const header = await file.read(0, SECTOR);
  const hasSubclusters = header.readUInt32BE(4) >= 3 && (header.readBigUInt64BE(72) & QCOW2.hasSubclusters) !== 0n;
  const entryBytes = hasSubclusters ? 16 : 8;
  const clusterBits = header.readUInt32BE(20);
  const clusterBytes = 2 ** clusterBits;
  const virtualBytes = Number(header.readBigUInt64BE(24));
  const offsetBits = BigInt(62 - (clusterBits - 8));
  const findClusterEnd = (l2: Buffer, position: number, guestOffset: number): number => {
    const entry = l2.readBigUInt64BE(position);
    if ((entry & QCOW2.isCompressed) !== 0n) {
      const start = Number(BigInt.asUintN(Number(offsetBits), entry));
      const moreSectors = Number(BigInt.asUintN(clusterBits - 8, entry >> offsetBits));
      // Compressed data may end anywhere within its last sector.
      return (Math.floor(start / SECTOR) + moreSectors) * SECTOR + 1;
    }
    const start = Number(entry & QCOW2.offsetMask);
    if (start === 0 || (entry & QCOW2.isZero) !== 0n) return 0;
    // The last four bytes of an extended entry have a bit for each allocated subcluster.
    const subclusters = hasSubclusters ? SUBCLUSTERS - Math.clz32(l2.readUInt32BE(position + 12)) : SUBCLUSTERS;
    const dataBytes = (subclusters * clusterBytes) / SUBCLUSTERS;
    return dataBytes === 0 ? 0 : start + Math.min(dataBytes, virtualBytes - guestOffset);
  };
  const l1Bytes = Math.min(header.readUInt32BE(36) * 8, MAX_TABLE_BYTES);
  const l1 = await file.read(Number(header.readBigUInt64BE(40)), l1Bytes);
  let end = 0;
  for (let l1Position = 0; l1Position < l1.length; l1Position += 8) {
    const l2Offset = Number(l1.readBigUInt64BE(l1Position) & QCOW2.offsetMask);
    if (l2Offset === 0) continue;
    const l2 = await file.read(l2Offset, clusterBytes);
    end = Math.max(end, l2Offset + clusterBytes);
    for (let position = 0; position < l2.length; position += entryBytes) {
      const guestOffset = ((l1Position / 8) * (clusterBytes / entryBytes) + position / entryBytes) * clusterBytes;
      end = Math.max(end, findClusterEnd(l2, position, guestOffset));
    }
  }
  return end;
};

/**
 * Returns the minimum size in bytes of a sparse VMDK file that starts with `header`. Returns 0 if the tables are at the
 * end of the file or have an invalid size, because QEMU rejects such a file if it is truncated or invalid.
 */
export const findVmdkEnd = async (file: ImageFile, header: Buffer): Promise<number> => {
  const capacityBytes = Number(header.readBigUInt64LE(12)) * SECTOR;
  const grainBytes = Number(header.readBigUInt64LE(20)) * SECTOR;
  const tableEntries = header.readUInt32LE(44);
  const directoryBytes = 4 * Math.ceil(capacityBytes / (grainBytes * tableEntries));
  const directorySector = header.readBigUInt64LE(56);
  if (directorySector === VMDK.directoryAtEnd) return 0;
  if (!(directoryBytes <= MAX_TABLE_BYTES) || tableEntries > VMDK.maxTableEntries) return 0;
  const directory = await file.read(Number(directorySector) * SECTOR, directoryBytes);
  let end = Number(directorySector) * SECTOR + directoryBytes;
  let tablesBytes = 0;
  let last = { offset: 0, guestOffset: 0 };
  for (let index = 0; 4 * index < directory.length && end <= file.sizeBytes; index += 1) {
    const tableOffset = directory.readUInt32LE(4 * index) * SECTOR;
    if (tableOffset === 0) continue;
    const table = await file.read(tableOffset, 4 * tableEntries);
    // The sum stops the loop if a hostile directory lists the same table millions of times.
    tablesBytes += Math.max(SECTOR, table.length);
    end = Math.max(end, tableOffset + table.length, tablesBytes);
    for (let entry = 0; entry < tableEntries; entry += 1) {
      const offset = table.readUInt32LE(4 * entry) * SECTOR;
      if (offset > last.offset) last = { offset, guestOffset: (index * tableEntries + entry) * grainBytes };
    }
  }
  // The entries 0 and 1 stand for grains without data.
  if (last.offset <= SECTOR) return end;
  if ((header.readUInt32LE(8) & VMDK.isCompressed) === 0)
    return Math.max(end, last.offset + Math.min(grainBytes, capacityBytes - last.guestOffset));
  const marker = await file.read(last.offset, VMDK.markerBytes);
  return Math.max(end, last.offset + VMDK.markerBytes + marker.readUInt32LE(8));
};
