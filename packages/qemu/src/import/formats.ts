/**
 * Detects the format of an untrusted disk image by its content, and rejects files that are truncated or refer to other
 * files. QEMU's own probing cannot be used: it reports unknown files as raw disks, and it converts some truncated files
 * into wrong disks without an error.
 *
 * The offsets come from VMware's Virtual Disk Format 5.0, Microsoft's Virtual Hard Disk Image Format Specification,
 * VirtualBox's VDI header 1.1, and ECMA-119 (ISO 9660).
 */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import type { SourceFormat } from '@quorate/core/vms/image';
import { findHeaderProblem, readQcow2Header } from '@quorate/core/vms/image-header';
import { findVmdkEnd, type ImageFile } from './allocation';
import { findPartitionedBytes, HEAD_BYTES, hasBootSignature } from './boot-layout';

export type Compression = 'gzip' | 'lzop' | 'xz' | 'zstd';
/** `rawBytes` is set if the file starts with a plain disk or ISO image of that size, which needs no conversion. */
export type DetectedImage = { readonly format: SourceFormat; readonly rawBytes: number | null };
type Candidate = ImageFile & { readonly head: Buffer; readonly footer: Buffer };

const SECTOR = 512;
const COMPRESSION_MAGIC: readonly (readonly [Compression, string])[] = [
  ['gzip', '\x1f\x8b\x08'],
  ['lzop', '\x89LZO\0'],
  ['xz', '\xfd7zXZ\0'],
  ['zstd', '\x28\xb5\x2f\xfd'],
  // pzstd starts its output with a skippable frame.
  ['zstd', '\x50\x2a\x4d\x18'],
];
const EXTRACT_HINT = 'Extract the disk image from the file, and import the disk image.';
const STANDALONE_HINT =
  'Merge the files into one with "qemu-img convert -O qcow2" on a host that has all of them, and import the result.';
/** Files that users mistake for supported images: the position of the magic bytes, the bytes, a name and a hint. */
const UNSUPPORTED: readonly (readonly [number, string, string, Wording])[] = [
  [257, 'ustar', 'a tar archive', advice`For an OVA file, run ${step('import-vm')}. Otherwise: ${EXTRACT_HINT}`],
  [0, 'PK\x03\x04', 'a ZIP archive', EXTRACT_HINT],
  [0, '7z\xbc\xaf', 'a 7-Zip archive', EXTRACT_HINT],
  [0, 'BZh', 'compressed with bzip2', 'Decompress the file with bunzip2. Quorate decompresses gzip, xz and zstd.'],
  [0, 'VMA\0', 'a Proxmox VE backup', advice`Run ${step('import-vm')} with the file.`],
  [0, 'QED\0', 'a QED image', 'Convert the file with "qemu-img convert -O qcow2".'],
  [0, '# Disk DescriptorFile', 'a VMDK descriptor, which refers to other files', STANDALONE_HINT],
  [0, 'COWD', 'a VMDK snapshot, which refers to other files', STANDALONE_HINT],
];
const VHD = { magic: 'conectix', fixed: 2, dynamic: 3 };
const VDI = { magic: '\x7f\x10\xda\xbe', dynamic: 1, fixed: 2 };
const MAX_VMDK_DESCRIPTOR_BYTES = 2 ** 20;

const hasMagic = (bytes: Buffer, offset: number, magic: string): boolean =>
  bytes.toString('latin1', offset, offset + magic.length) === magic;

/** Builds the error for a rejected image. `reason` continues a sentence that starts with the image's name. */
export const invalidImageError = (name: string, reason: string, hint?: Wording): AppError =>
  new AppError('IMAGE_INVALID', { message: `${name} ${reason}`, ...(hint === undefined ? {} : { hint }) });

const truncatedError = (name: string, detail: string): AppError =>
  invalidImageError(name, `is truncated: ${detail}`, 'Download or copy the file again, and compare its checksum.');

/** Throws `IMAGE_INVALID` if the file is shorter than its own metadata requires. */
export const requireLength = ({ name, sizeBytes }: Omit<ImageFile, 'read'>, requiredBytes: number): void => {
  if (sizeBytes < requiredBytes)
    throw truncatedError(name, `at least ${formatBytes(requiredBytes - sizeBytes)} of its data is missing`);
};

/** Returns the compression of a file that starts with `head`, or null if the file is not compressed. */
export const detectCompression = (head: Buffer): Compression | null =>
  COMPRESSION_MAGIC.find(([, magic]) => hasMagic(head, 0, magic))?.[0] ?? null;

/**
 * Detects and validates an uncompressed image. Any file can be read as a raw disk, so a file counts as raw only if it
 * has a boot sector or is declared as raw. The tables of qcow2 and VHDX files are left to `qemu-img`.
 *
 * @throws AppError `IMAGE_INVALID`.
 */
export const detectImage = async (file: ImageFile, declared: SourceFormat | null): Promise<DetectedImage> => {
  const { name, sizeBytes } = file;
  if (sizeBytes === 0) throw invalidImageError(name, 'is empty');
  const head = await file.read(0, HEAD_BYTES);
  const candidate = { ...file, head, footer: await file.read(Math.max(0, sizeBytes - SECTOR), SECTOR) };
  const format = detectFormat(candidate, declared);
  if (declared !== null && declared !== format)
    throw invalidImageError(name, `has the format ${format}, but the format ${declared} was specified`);
  const validators = {
    qcow2: validateQcow2,
    raw: () => validateRaw(candidate, declared),
    iso: validateIso,
    vmdk: validateVmdk,
    vhd: validateVhd,
    vdi: validateVdi,
    vhdx: () => null,
  } satisfies Record<SourceFormat, (candidate: Candidate) => Promise<number | null> | number | null>;
  return { format, rawBytes: await validators[format](candidate) };
};

const detectFormat = ({ name, head, footer }: Candidate, declared: SourceFormat | null): SourceFormat => {
  if (hasMagic(head, 0, 'QFI\xfb')) return 'qcow2';
  if (hasMagic(head, 0, 'KDMV')) return 'vmdk';
  if (hasMagic(head, 0, 'vhdxfile')) return 'vhdx';
  if (hasMagic(head, 0x40, VDI.magic)) return 'vdi';
  if (detectCompression(head) !== null) throw invalidImageError(name, 'is compressed more than once', EXTRACT_HINT);
  const unsupported = UNSUPPORTED.find(([offset, magic]) => hasMagic(head, offset, magic));
  if (unsupported !== undefined) throw invalidImageError(name, `is ${unsupported[2]}`, unsupported[3]);
  if (hasMagic(head, 0, VHD.magic) || hasMagic(footer, 0, VHD.magic)) return 'vhd';
  if (declared === 'raw') return 'raw';
  if (hasMagic(head, 0x8001, 'CD001') || hasMagic(head, 0x8001, 'BEA01')) return 'iso';
  if (hasBootSignature(head)) return 'raw';
  throw invalidImageError(
    name,
    'is not a qcow2 image, a VMDK, VHD, VHDX, VDI or ISO image, or a raw disk with a boot sector',
    'Check that the file is a disk image. For a raw disk that is not bootable, set the format to raw.',
  );
};

const validateQcow2 = (candidate: Candidate): null => {
  requireLength(candidate, SECTOR);
  const header = readQcow2Header(candidate.head);
  const problem = header === null ? 'has an invalid header' : findHeaderProblem(header);
  if (problem !== null) throw invalidImageError(candidate.name, problem, STANDALONE_HINT);
  return null;
};

/** Some tools omit the backup partition table on purpose, so it is not required if the user declared the format. */
const validateRaw = (candidate: Candidate, declared: SourceFormat | null): number => {
  const { partitionBytes, diskBytes } = findPartitionedBytes(candidate.head);
  requireLength(candidate, declared === 'raw' ? partitionBytes : diskBytes);
  return candidate.sizeBytes;
};

const validateIso = (candidate: Candidate): number => {
  const descriptor = candidate.head.subarray(0x8000);
  const isPrimary = hasMagic(descriptor, 0, '\x01CD001');
  if (isPrimary) requireLength(candidate, descriptor.readUInt32LE(80) * descriptor.readUInt16LE(128));
  return candidate.sizeBytes;
};

const validateVmdk = async (candidate: Candidate): Promise<null> => {
  const { name, head } = candidate;
  const descriptorBytes = Math.min(Number(head.readBigUInt64LE(36)) * SECTOR, MAX_VMDK_DESCRIPTOR_BYTES);
  const descriptorOffset = Number(head.readBigUInt64LE(28)) * SECTOR;
  requireLength(candidate, Math.max(2 * SECTOR, descriptorOffset + descriptorBytes));
  const descriptor = (await candidate.read(descriptorOffset, descriptorBytes)).toString('latin1');
  // QEMU looks for a parent in the 20 sectors after the header, wherever the descriptor is stored.
  if (`${descriptor}${head.toString('latin1', SECTOR, 21 * SECTOR)}`.includes('parentFileNameHint'))
    throw invalidImageError(name, 'is a VMDK snapshot, which refers to other files', STANDALONE_HINT);
  const isOneFile = /^[ \t]*createType\s*=\s*"(monolithicSparse|streamOptimized)"/m.test(descriptor);
  // If the capacity is zero, QEMU opens the files that the descriptor names.
  if (!isOneFile || head.readBigUInt64LE(12) === 0n)
    throw invalidImageError(name, 'is one part of a VMDK that consists of several files', STANDALONE_HINT);
  requireLength(candidate, await findVmdkEnd(candidate, head));
  return null;
};

const validateVhd = (candidate: Candidate): number | null => {
  const { name, footer, sizeBytes } = candidate;
  if (!hasMagic(footer, 0, VHD.magic)) throw truncatedError(name, 'the footer of the VHD file is missing');
  const type = footer.readUInt32BE(60);
  if (type === VHD.dynamic && hasMagic(candidate.head, 0, VHD.magic)) {
    if (candidate.head.readUInt32BE(60) === VHD.dynamic && sizeBytes > SECTOR) return null;
    throw invalidImageError(name, 'has an invalid VHD header');
  }
  if (type !== VHD.fixed)
    throw invalidImageError(name, 'is a differencing VHD, which refers to other files', STANDALONE_HINT);
  const diskBytes = Number(footer.readBigUInt64BE(48));
  requireLength(candidate, Math.max(diskBytes, SECTOR) + SECTOR);
  return diskBytes;
};

const validateVdi = (candidate: Candidate): null => {
  const { name, head } = candidate;
  requireLength(candidate, SECTOR);
  if (![VDI.dynamic, VDI.fixed].includes(head.readUInt32LE(0x4c)))
    throw invalidImageError(name, 'is a differencing VDI, which refers to other files', STANDALONE_HINT);
  const blockBytes = head.readUInt32LE(0x178) + head.readUInt32LE(0x17c);
  requireLength(candidate, head.readUInt32LE(0x158) + head.readUInt32LE(0x184) * blockBytes);
  return null;
};
