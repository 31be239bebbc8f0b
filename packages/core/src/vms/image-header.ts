/**
 * Parses and validates the first bytes of a disk image. Replicas and agents do this before QEMU opens an untrusted
 * image, because opening an image can make QEMU open other files that its header names.
 */

import { AppError } from '../errors/app-error';
import { formatBytes } from '../text/format';
import type { ImageFormat, SourceFormat } from './image';

/** The number of bytes at the start of a file that is enough to distinguish all supported formats. */
export const IMAGE_HEADER_BYTES = 0x8006;
const QCOW2 = {
  magic: 0x514649fb,
  headerBytes: 104,
  oldHeaderBytes: 72,
  backingFormat: 0xe2792aca,
  isCorrupt: 2n,
  hasDataFile: 4n,
};
export const BASE_NAME = /^image-[a-z0-9._@-]+@[0-9a-f]{16}\.(qcow2|raw)$/;
const MAX_BACKING_NAME_BYTES = 1_023;
const DISK_MAX_BYTES = 64 * 2 ** 40;

/** The fields of a qcow2 header that matter for validation. */
export type Qcow2Header = {
  readonly version: number;
  readonly virtualBytes: number;
  /** The position and length of the backing file's name within the file, or null if there is no backing file. */
  readonly backing: { readonly offset: number; readonly bytes: number } | null;
  /**
   * The declared format of the backing file. Null if there is none, so that QEMU would guess, or if it lies beyond the
   * bytes that were read.
   */
  readonly backingFormat: string | null;
  readonly hasDataFile: boolean;
  readonly isEncrypted: boolean;
  readonly isCorrupt: boolean;
  /** The number of internal snapshots. */
  readonly snapshotCount: number;
};

/** Parses the qcow2 header at the start of a file. Returns null if the file is not a qcow2 image. */
export const readQcow2Header = (head: Uint8Array): Qcow2Header | null => {
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
  if (head.length < QCOW2.headerBytes || view.getUint32(0) !== QCOW2.magic) return null;
  const version = view.getUint32(4);
  const offset = Number(view.getBigUint64(8));
  const features = version >= 3 ? view.getBigUint64(72) : 0n;
  return {
    version,
    virtualBytes: Number(view.getBigUint64(24)),
    backing: offset === 0 ? null : { offset, bytes: Math.min(view.getUint32(16), MAX_BACKING_NAME_BYTES) },
    backingFormat: readBackingFormat(
      head.subarray(0, offset),
      version >= 3 ? view.getUint32(100) : QCOW2.oldHeaderBytes,
    ),
    hasDataFile: (features & QCOW2.hasDataFile) !== 0n,
    isEncrypted: view.getUint32(32) !== 0,
    isCorrupt: (features & QCOW2.isCorrupt) !== 0n,
    snapshotCount: view.getUint32(60),
  };
};

/**
 * Finds the backing format among the header extensions. Each extension consists of a type, a length and padded data,
 * and type 0 ends the list. QEMU reads no extensions beyond the name of the backing file.
 */
const readBackingFormat = (head: Uint8Array, from: number): string | null => {
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
  let format: string | null = null;
  for (
    let position = from;
    position + 8 <= head.length;
    position += 8 + 8 * Math.ceil(view.getUint32(position + 4) / 8)
  ) {
    if (view.getUint32(position) === 0) return format;
    if (view.getUint32(position) === QCOW2.backingFormat)
      format = String.fromCharCode(
        ...head.subarray(position + 8, position + 8 + Math.min(16, view.getUint32(position + 4))),
      );
  }
  return null;
};

/**
 * Returns the backing file of a VM disk if it is a base image in the same directory, and its declared format matches
 * its file extension. Returns null if the header names any other file, or none.
 */
export const parseBaseImage = (
  head: Uint8Array,
  { backing, backingFormat }: Qcow2Header,
): { readonly name: string; readonly format: 'qcow2' | 'raw' } | null => {
  const name =
    backing === null ? '' : String.fromCharCode(...head.subarray(backing.offset, backing.offset + backing.bytes));
  const format = name.endsWith('.qcow2') ? 'qcow2' : 'raw';
  return name.length === backing?.bytes && BASE_NAME.test(name) && backingFormat === format ? { name, format } : null;
};

type ImageCandidate = {
  readonly name: string;
  readonly sizeBytes: number;
  readonly declaredFormat: SourceFormat | null;
};

/**
 * Detects the format of an image and checks that the image is safe to use. Any file can be read as a raw disk, so a
 * file counts as raw only if it has a boot sector or is declared as raw.
 *
 * @returns The format and the virtual size in bytes, which is null for an ISO image.
 * @throws AppError `IMAGE_INVALID` if the image is empty, unsupported or not in the declared format.
 */
export const validateImageHeader = (
  head: Uint8Array,
  { name, sizeBytes, declaredFormat }: ImageCandidate,
): { readonly format: ImageFormat; readonly virtualBytes: number | null } => {
  const invalid = (reason: string, hint?: string) =>
    new AppError('IMAGE_INVALID', { message: `${name} ${reason}`, ...(hint === undefined ? {} : { hint }) });
  if (sizeBytes === 0) throw invalid('is empty');
  const qcow2 = readQcow2Header(head);
  const isIso = ['CD001', 'BEA01'].includes(String.fromCharCode(...head.subarray(0x8001, 0x8006)));
  const hasBootSector = head[510] === 0x55 && head[511] === 0xaa;
  const detectFormat = (): ImageFormat | null => {
    if (qcow2 !== null) return 'qcow2';
    if (declaredFormat === 'raw') return 'raw';
    if (isIso) return 'iso';
    return hasBootSector ? 'raw' : null;
  };
  const format = detectFormat();
  if (format === null)
    throw invalid(
      'is not a qcow2 image, an ISO image or a raw disk with a boot sector',
      'Compressed files and other formats require a host with QEMU. For a non-bootable raw disk, set the format to raw.',
    );
  if (declaredFormat !== null && declaredFormat !== format)
    throw invalid(`has the format ${format}, but the format ${declaredFormat} was specified`);
  if (qcow2 === null) return { format, virtualBytes: format === 'iso' ? null : sizeBytes };
  const problem = findHeaderProblem(qcow2);
  if (problem !== null)
    throw invalid(problem, 'Convert the file to a standalone image with "qemu-img convert -O qcow2".');
  return { format, virtualBytes: qcow2.virtualBytes };
};

/** Returns why a qcow2 image cannot be used as a standalone image, or null if its header shows no problem. */
export const findHeaderProblem = ({
  version,
  backing,
  hasDataFile,
  isEncrypted,
  isCorrupt,
  virtualBytes,
}: Qcow2Header): string | null => {
  if (version !== 2 && version !== 3) return `uses qcow version ${version}, but only versions 2 and 3 are supported`;
  if (backing !== null) return 'has a backing file';
  if (hasDataFile) return 'has an external data file';
  if (isEncrypted) return 'is encrypted';
  if (isCorrupt) return 'is marked as corrupt';
  return virtualBytes === 0 || virtualBytes > DISK_MAX_BYTES
    ? `has an unsupported virtual size of ${formatBytes(virtualBytes)}`
    : null;
};
