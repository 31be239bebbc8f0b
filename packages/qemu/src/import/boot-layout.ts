/**
 * Reads the partition table of a disk and the boot catalog of an ISO image, to choose the firmware that can boot them.
 * The layouts come from chapter 5 of the UEFI specification and from the El Torito specification 1.0.
 */
import type { ImageFile } from './allocation';

export type Firmware = 'bios' | 'uefi';
/** `type` is the type byte or the type GUID as stored, in hexadecimal. */
type Partition = { readonly type: string; readonly endBytes: number };

/** The bytes at the start of a disk that contain its partition table, or the volume descriptors of an ISO image. */
export const HEAD_BYTES = 65_536;
const SECTOR = 512;
const ISO_SECTOR = 2_048;
const BOOT_CODE_BYTES = 440;
const EFI_SYSTEM_TYPES = ['ef', '28732ac11ff8d211ba4b00a0c93ec93b'];
const MICROSOFT_RESERVED_TYPE = '16e3c9e35c0bb84d817df92df00215ae';
/** GNU Parted writes this boot code to every new disk. It can start only an active MBR partition. */
const PARTED_BOOT_CODE = 'fab800108ed0bc00b0';
const EL_TORITO = { recordOffset: 17 * ISO_SECTOR, efi: 0xef, sectionHeaders: [0x90, 0x91], entryBytes: 32 };

/** Returns true if the disk that starts with `head` has a boot sector or a partition table. */
export const hasBootSignature = (head: Buffer): boolean => head[510] === 0x55 && head[511] === 0xaa;

const hasGpt = (head: Buffer): boolean => head.toString('latin1', SECTOR, SECTOR + 8) === 'EFI PART';

const listGptPartitions = (head: Buffer): Partition[] => {
  const entryBytes = Math.max(128, head.readUInt32LE(SECTOR + 84));
  const start = Number(head.readBigUInt64LE(SECTOR + 72)) * SECTOR;
  const end = Math.min(head.length, start + entryBytes * head.readUInt32LE(SECTOR + 80));
  const partitions: Partition[] = [];
  for (let offset = start; offset + entryBytes <= end; offset += entryBytes) {
    const type = head.toString('hex', offset, offset + 16);
    if (!/^0+$/.test(type))
      partitions.push({ type, endBytes: (Number(head.readBigUInt64LE(offset + 40)) + 1) * SECTOR });
  }
  return partitions;
};

const listMbrPartitions = (head: Buffer): Partition[] => {
  const entries = [0, 1, 2, 3].map((index) => head.subarray(446 + 16 * index, 462 + 16 * index));
  // A boot sector without a partition table has code or text in these bytes.
  if (!hasBootSignature(head) || entries.some((entry) => entry[0] !== 0 && entry[0] !== 0x80)) return [];
  return entries
    .map((entry) => ({
      type: entry.toString('hex', 4, 5),
      endBytes: (entry.readUInt32LE(8) + entry.readUInt32LE(12)) * SECTOR,
    }))
    .filter(({ type }) => type !== '00' && type !== 'ee');
};

const listPartitions = (head: Buffer): Partition[] =>
  hasGpt(head) ? listGptPartitions(head) : listMbrPartitions(head);

/**
 * Returns where the last partition of a disk ends, and where the disk ends according to its partition table. Both are
 * in bytes, and 0 for a disk without partitions. `head` has `HEAD_BYTES` bytes.
 */
export const findPartitionedBytes = (head: Buffer): { readonly partitionBytes: number; readonly diskBytes: number } => {
  const partitionBytes = Math.max(0, ...listPartitions(head).map(({ endBytes }) => endBytes));
  const backupTableEnd = hasGpt(head) ? (Number(head.readBigUInt64LE(SECTOR + 32)) + 1) * SECTOR : 0;
  return { partitionBytes, diskBytes: Math.max(partitionBytes, backupTableEnd) };
};

/** Returns `uefi` for a disk with an EFI system partition that a BIOS cannot boot. `head` has `HEAD_BYTES` bytes. */
export const detectDiskFirmware = (head: Buffer): Firmware => {
  const types = listPartitions(head).map(({ type }) => type);
  if (!types.some((type) => EFI_SYSTEM_TYPES.includes(type))) return 'bios';
  const bootCode = head.toString('hex', 0, BOOT_CODE_BYTES);
  // Windows also writes boot code to GPT disks, although it can boot from them only with UEFI.
  const isUnusable = types.includes(MICROSOFT_RESERVED_TYPE) || (hasGpt(head) && bootCode.startsWith(PARTED_BOOT_CODE));
  return isUnusable || /^0+$/.test(bootCode) ? 'uefi' : 'bios';
};

/** Returns `uefi` for an ISO image whose boot catalog has only EFI entries. */
export const detectIsoFirmware = async (file: ImageFile): Promise<Firmware> => {
  const record = await file.read(EL_TORITO.recordOffset, ISO_SECTOR);
  if (!record.toString('latin1').startsWith('\0CD001\x01EL TORITO SPECIFICATION')) return 'bios';
  const catalog = await file.read(record.readUInt32LE(0x47) * ISO_SECTOR, ISO_SECTOR);
  // The validation entry has the platform of the default entry, and each section header has that of its entries.
  const platforms = [catalog[1]];
  for (let offset = 2 * EL_TORITO.entryBytes; offset < catalog.length; offset += EL_TORITO.entryBytes)
    if (EL_TORITO.sectionHeaders.includes(catalog.readUInt8(offset))) platforms.push(catalog[offset + 1]);
  return platforms.every((platform) => platform === EL_TORITO.efi) ? 'uefi' : 'bios';
};
