/** What the first bytes of a file say of it. An image is judged by them before QEMU sees it: merely opening one can make QEMU open the files that it names. */

import type { ImageFormat } from '../api/images';
import { AppError } from '../errors/app-error';
import { formatBytes } from '../text/format';

/** Enough to tell all formats apart. */
export const HEAD_BYTES = 0x8006;
const QCOW2 = {
  magic: 0x514649fb,
  headerBytes: 104,
  oldHeaderBytes: 72,
  backingFormat: 0xe2792aca,
  isCorrupt: 2n,
  hasDataFile: 4n,
};
const BASE_NAME = /^image-[a-z0-9._-]+@[0-9a-f]{16}\.(qcow2|raw)$/;
const NAME_MAX = 1_023;
const DISK_MAX_BYTES = 64 * 2 ** 40;

export type Qcow2Header = {
  readonly version: number;
  readonly virtualBytes: number;
  /** Where in the file the name of its backing file stands; null: it has none. */
  readonly backing: { readonly offset: number; readonly bytes: number } | null;
  /** As it states it for its backing file; null: QEMU would guess, or it stands further on than was read. */
  readonly backingFormat: string | null;
  readonly hasDataFile: boolean;
  readonly isEncrypted: boolean;
  readonly isCorrupt: boolean;
};

/** Null: it is no qcow2 file. */
export const readQcow2Header = (head: Uint8Array): Qcow2Header | null => {
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
  if (head.length < QCOW2.headerBytes || view.getUint32(0) !== QCOW2.magic) return null;
  const version = view.getUint32(4);
  const offset = Number(view.getBigUint64(8));
  const features = version >= 3 ? view.getBigUint64(72) : 0n;
  return {
    version,
    virtualBytes: Number(view.getBigUint64(24)),
    backing: offset === 0 ? null : { offset, bytes: Math.min(view.getUint32(16), NAME_MAX) },
    backingFormat: backingFormatOf(head.subarray(0, offset), version >= 3 ? view.getUint32(100) : QCOW2.oldHeaderBytes),
    hasDataFile: (features & QCOW2.hasDataFile) !== 0n,
    isEncrypted: view.getUint32(32) !== 0,
    isCorrupt: (features & QCOW2.isCorrupt) !== 0n,
  };
};

/** Extensions follow the header, each a type, a length and its padded data; type 0 ends them. QEMU reads none behind the name of the backing file. */
const backingFormatOf = (head: Uint8Array, from: number): string | null => {
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
  let format: string | null = null;
  for (let at = from; at + 8 <= head.length; at += 8 + 8 * Math.ceil(view.getUint32(at + 4) / 8)) {
    if (view.getUint32(at) === 0) return format;
    if (view.getUint32(at) === QCOW2.backingFormat)
      format = String.fromCharCode(...head.subarray(at + 8, at + 8 + Math.min(16, view.getUint32(at + 4))));
  }
  return null;
};

/** What the disk of a machine may read from: the copy of an image that lies beside it, in the format that its name says. Null: it names anything else. */
export const baseIn = (
  head: Uint8Array,
  { backing, backingFormat }: Qcow2Header,
): { readonly name: string; readonly format: 'qcow2' | 'raw' } | null => {
  const name =
    backing === null ? '' : String.fromCharCode(...head.subarray(backing.offset, backing.offset + backing.bytes));
  const format = name.endsWith('.qcow2') ? 'qcow2' : 'raw';
  return name.length === backing?.bytes && BASE_NAME.test(name) && backingFormat === format ? { name, format } : null;
};

type Offered = { readonly name: string; readonly sizeBytes: number; readonly stated: ImageFormat | null };

/** Any file can be read as a raw disk: one is taken for that only when it has a boot sector, or is stated to be one. Throws IMAGE_INVALID. */
export const judgeImage = (
  head: Uint8Array,
  { name, sizeBytes, stated }: Offered,
): { readonly format: ImageFormat; readonly virtualBytes: number | null } => {
  const invalid = (why: string, hint?: string) =>
    new AppError('IMAGE_INVALID', { message: `${name} ${why}`, ...(hint === undefined ? {} : { hint }) });
  if (sizeBytes === 0) throw invalid('is empty');
  const qcow2 = readQcow2Header(head);
  const isIso = ['CD001', 'BEA01'].includes(String.fromCharCode(...head.subarray(0x8001, 0x8006)));
  const boots = head[510] === 0x55 && head[511] === 0xaa;
  const format = qcow2 !== null ? 'qcow2' : stated === 'raw' ? 'raw' : isIso ? 'iso' : boots ? 'raw' : null;
  if (format === null)
    throw invalid(
      'is not a qcow2 image, an ISO image or a raw disk with a boot sector',
      'Decompress the file if it is compressed, or convert it with "qemu-img convert -O qcow2". For a non-bootable raw disk, set the format to raw.',
    );
  if (stated !== null && stated !== format)
    throw invalid(`has the format ${format}, but the format ${stated} was specified`);
  if (qcow2 === null) return { format, virtualBytes: format === 'iso' ? null : sizeBytes };
  const flaw = flawOfHeader(qcow2);
  if (flaw !== null) throw invalid(flaw, 'Convert the file to a standalone image with "qemu-img convert -O qcow2".');
  return { format, virtualBytes: qcow2.virtualBytes };
};

/** Why it cannot be used by itself; null: nothing in its header says so. */
export const flawOfHeader = ({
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
