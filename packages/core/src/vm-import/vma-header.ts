/**
 * Parses the header of a VMA file, the format of Proxmox VE's `vzdump` backups. Source: `vma_spec.txt` in Proxmox's
 * pve-qemu repository. Real files differ from that text in two ways: the length of a blob is little-endian, and the size
 * of the blob buffer is not a multiple of 512.
 */
import { invalidSourceError, toSafeText } from './source-text';

/** Returns the MD5 digest of the concatenated parts. */
export type Md5 = (parts: readonly Uint8Array[]) => Uint8Array;
/** A disk, a UEFI variable store or a TPM state. `name` is the `part` in the description, such as `drive-scsi0`. */
export type VmaDevice = { readonly id: number; readonly name: string; readonly sizeBytes: number };
export type VmaHeader = {
  /** The 16 bytes that every extent of this archive repeats. */
  readonly uuid: Uint8Array;
  /** The text of each configuration file by its name, such as `qemu-server.conf`. It can contain secrets. */
  readonly files: ReadonlyMap<string, string>;
  readonly devices: readonly VmaDevice[];
};

/** The positions of the header's fields. `fixedBytes` is the size of everything before the blob buffer. */
export const VMA_HEADER = {
  version: 4,
  uuid: 8,
  md5: 32,
  blobsOffset: 48,
  blobsSize: 52,
  size: 56,
  fileNames: 2_044,
  fileContents: 3_068,
  devices: 4_096,
  deviceBytes: 32,
  fixedBytes: 12_288,
} as const;

const TABLE_ENTRIES = 256;
/** A backup has two configuration files of at most 64 KiB each. */
const MAX_HEADER_BYTES = 2 ** 20;
/** The reader needs one bit for each cluster, which is 128 MiB at this limit. */
const MAX_TOTAL_BYTES = 64 * 2 ** 40;
/** The first bytes of indexes and blobs. Source: "File Formats" in the manual of Proxmox Backup Server. */
const BACKUP_SERVER_MAGICS = [
  [47, 127, 65, 237, 145, 253, 15, 205],
  [28, 145, 78, 165, 25, 186, 179, 205],
  [66, 171, 56, 7, 190, 131, 112, 161],
  [49, 185, 88, 66, 111, 182, 163, 127],
  [123, 103, 133, 190, 34, 45, 76, 240],
  [230, 89, 27, 191, 11, 191, 216, 11],
];
/** The first bytes of a VMA file that is plain, or compressed with zstd, gzip or lzo. */
const BACKUP_MAGICS = [
  [0x56, 0x4d, 0x41, 0],
  [0x28, 0xb5, 0x2f, 0xfd],
  [0x1f, 0x8b, 0x08],
  [0x89, 0x4c, 0x5a, 0x4f],
];

export const toView = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** Returns true if `bytes` contains `expected` at this offset. */
export const hasBytesAt = (bytes: Uint8Array, offset: number, expected: ArrayLike<number>): boolean =>
  Array.from(expected).every((byte, index) => bytes[offset + index] === byte);

/** Returns true if the 16 bytes at `offset` are the digest of `bytes` with zeros in their place. */
export const hasValidMd5 = (bytes: Uint8Array, offset: number, md5: Md5): boolean =>
  hasBytesAt(bytes, offset, md5([bytes.subarray(0, offset), new Uint8Array(16), bytes.subarray(offset + 16)]));

/** Returns true if these are the first bytes of an uncompressed VMA file. */
export const isVma = (start: Uint8Array): boolean => hasBytesAt(start, 0, [0x56, 0x4d, 0x41, 0]);

/**
 * Rejects the backups of Proxmox VE that are not VMA files. Call it before treating a tar archive as an OVA.
 *
 * @param start - The first bytes of the uncompressed source. Pass 4 KiB or more, unless the source is shorter.
 * @throws AppError `IMPORT_SOURCE_INVALID` for the backup of a container, or a file of Proxmox Backup Server.
 */
export const rejectOtherProxmoxBackups = (start: Uint8Array): void => {
  if (BACKUP_SERVER_MAGICS.some((magic) => hasBytesAt(start, 0, magic)))
    throw invalidSourceError(
      'the source is a file of Proxmox Backup Server, which cannot be imported',
      'Restore the backup in Proxmox VE, and then import the output of "vzdump ID --stdout".',
    );
  const text = new TextDecoder('latin1').decode(start.subarray(0, 4_096));
  if (text.startsWith('ustar', 257) && /etc\/vzdump\/(pct|vps)\.conf/.test(text))
    throw invalidSourceError(
      'the source is the backup of a container, but only VMs can be imported',
      "Create a VM, and copy the container's data into it.",
    );
};

/** Throws `IMPORT_SOURCE_INVALID` if lines of text, such as a login banner, precede a plain or compressed backup. */
export const rejectLeadingText = (start: Uint8Array): void => {
  const lines = start.subarray(0, Math.max(0, start.indexOf(0)));
  const precedesBackup = (byte: number, offset: number): boolean =>
    byte === 0x0a && BACKUP_MAGICS.some((magic) => hasBytesAt(start, offset + 1, magic));
  if (lines.some(precedesBackup))
    throw invalidSourceError(
      'the source starts with text, such as a login banner, that precedes the backup',
      'Only the backup may be written to standard output. Check that "ssh HOST true" prints nothing there, and do not use "ssh -t" or "2>&1".',
    );
};

/**
 * Returns the size of the whole header in bytes.
 *
 * @param start - The first `VMA_HEADER.fixedBytes` bytes of the file, or the whole file if it is shorter.
 * @throws AppError `IMPORT_SOURCE_INVALID`.
 */
export const parseVmaHeaderSize = (start: Uint8Array): number => {
  rejectOtherProxmoxBackups(start);
  if (hasBytesAt(start, 257, new TextEncoder().encode('ustar')) && !isVma(start))
    throw invalidSourceError(
      'the source is a tar archive, and not a VMA file',
      'Backups of containers (vzdump-lxc) are not supported. To import an OVA file, specify the uncompressed file.',
    );
  if (!isVma(start))
    throw invalidSourceError(start.length === 0 ? 'the source is empty' : 'the source is not a VMA file');
  if (start.length < VMA_HEADER.fixedBytes) throw invalidSourceError('the VMA file is truncated within its header');
  const version = toView(start).getUint32(VMA_HEADER.version);
  if (version !== 1) throw invalidSourceError(`the VMA file has version ${version}, but only version 1 is supported`);
  const size = toView(start).getUint32(VMA_HEADER.size);
  if (size < VMA_HEADER.fixedBytes || size > MAX_HEADER_BYTES) throw corruptHeader(`its size is ${size} bytes`);
  return size;
};

/**
 * Parses a complete header.
 *
 * @param md5 - Null skips the checksum. That is only for a preview in a browser, which has no MD5.
 * @throws AppError `IMPORT_SOURCE_INVALID`.
 */
export const parseVmaHeader = (header: Uint8Array, md5: Md5 | null): VmaHeader => {
  if (md5 !== null && !hasValidMd5(header, VMA_HEADER.md5, md5)) throw corruptHeader('its checksum does not match');
  const view = toView(header);
  const blobsOffset = view.getUint32(VMA_HEADER.blobsOffset);
  const blobs = header.subarray(blobsOffset, blobsOffset + view.getUint32(VMA_HEADER.blobsSize));
  const readText = (field: number): string => {
    const start = view.getUint32(field) + 2;
    const end = start > blobs.length ? start : start + toView(blobs).getUint16(start - 2, true);
    if (end > blobs.length) throw corruptHeader('a name or a file is outside the header');
    return new TextDecoder().decode(blobs.subarray(start, end)).replace(/\0$/, '');
  };
  const files = new Map<string, string>();
  const devices: VmaDevice[] = [];
  for (let id = 0; id < TABLE_ENTRIES; id += 1) {
    const nameField = VMA_HEADER.fileNames + 4 * id;
    if (view.getUint32(nameField) !== 0) files.set(readText(nameField), readText(VMA_HEADER.fileContents + 4 * id));
    const entry = VMA_HEADER.devices + VMA_HEADER.deviceBytes * id;
    // In an extent, the ID 0 marks an unused entry.
    if (id === 0 || view.getUint32(entry) === 0) continue;
    const name = readText(entry);
    const sizeBytes = Number(view.getBigUint64(entry + 8));
    if (!/^[\w.-]{1,64}$/.test(name) || sizeBytes === 0 || devices.some((device) => device.name === name))
      throw corruptHeader(`the device "${toSafeText(name)}" is invalid or is listed twice`);
    devices.push({ id, name, sizeBytes });
  }
  if (devices.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) > MAX_TOTAL_BYTES)
    throw invalidSourceError('the disks in the VMA file are larger than 64 TiB', 'Exclude disks with "backup=0".');
  return { uuid: Uint8Array.from(header.subarray(VMA_HEADER.uuid, VMA_HEADER.uuid + 16)), files, devices };
};

const corruptHeader = (reason: string) => invalidSourceError(`the header of the VMA file is corrupt: ${reason}`);
