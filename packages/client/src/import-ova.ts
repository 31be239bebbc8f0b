/** Opens an OVA file for an import. An OVF descriptor and its files are presented as one tar archive, without a copy. */
import { type ExportedHardware, SOURCE_LIST_LIMITS } from '@quorate/core/api/vm-import';
import { AppError } from '@quorate/core/errors/app-error';
import { type Ova, readOva } from '@quorate/core/ova/ova';
import type { OvfSelection } from '@quorate/core/ova/ovf';
import type { ByteRange, RandomAccessFile } from '@quorate/core/ova/tar';
import type { ImportPart } from '@quorate/core/vms/vm-import-calls';
import type { ImportSource, SourceFile } from './import-sources';

type Piece = Uint8Array | SourceFile;

/** Joins the pieces of an archive, which are one OVA file or the result of `layOutTar`. */
export const toArchive = (pieces: readonly Piece[]): RandomAccessFile => ({
  sizeBytes: pieces.reduce((sum: number, piece) => sum + getSize(piece), 0),
  read: async (wholeRange) => {
    const bytes = new Uint8Array(wholeRange.length);
    let position = 0;
    for (const { piece, range } of locate(pieces, wholeRange)) {
      const end = range.offset + range.length;
      bytes.set(piece instanceof Uint8Array ? piece.subarray(range.offset, end) : await piece.read(range), position);
      position += range.length;
    }
    return bytes;
  },
});

/**
 * Opens one VM of an archive.
 *
 * @param pieces - As for `toArchive`.
 * @throws AppError `OVA_INVALID`, and the errors of the files.
 */
export const openOvaSource = async (pieces: readonly Piece[], selection: OvfSelection): Promise<ImportSource> => {
  const archive = toArchive(pieces);
  const { hardware, parts } = await describeOva(await readOva(archive, selection), archive);
  return {
    hardware,
    // A member of the archive is always stored in one file.
    parts: parts.flatMap(({ part, range: member }) =>
      locate(pieces, member).flatMap(({ piece, range }) => {
        if (piece instanceof Uint8Array) return [];
        const storedBytes = Math.min(range.length, piece.storedBytes);
        return { ...part, storedBytes, read: (offset: number) => piece.readPart(range, offset) };
      }),
    ),
  };
};

const getSize = (piece: Piece): number => (piece instanceof Uint8Array ? piece.length : piece.sizeBytes);

/** Returns the pieces that a range of the archive covers, each with the range within the piece. */
const locate = (pieces: readonly Piece[], { offset, length }: ByteRange) => {
  let pieceOffset = 0;
  return pieces.flatMap((piece) => {
    const start = Math.max(0, offset - pieceOffset);
    const end = Math.min(getSize(piece), offset + length - pieceOffset);
    pieceOffset += getSize(piece);
    return start < end ? [{ piece, range: { offset: start, length: end - start } }] : [];
  });
};

/**
 * Verifies the descriptor of an OVA file against the manifest. The node verifies the disks.
 *
 * @returns The description, and the disks with their places in the file.
 * @throws AppError `OVA_INVALID`.
 */
const describeOva = async ({ vm, notes, descriptor, diskFiles }: Ova, file: RandomAccessFile) => {
  const { checksum } = descriptor;
  if (checksum !== null) {
    const content = new Uint8Array(await file.read(descriptor));
    const digest = new Uint8Array(await crypto.subtle.digest(checksum.algorithm.replace('sha', 'SHA-'), content));
    if (Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('') !== checksum.hex)
      throw new AppError('OVA_INVALID', {
        message: `checksum mismatch: ${descriptor.name} does not match the manifest of the export`,
        hint: 'Download or export the VM again. If you edited the file, update or remove the manifest (.mf).',
      });
  }
  const parts = vm.disks.flatMap(({ part: id }, index): { part: ImportPart; range: ByteRange }[] => {
    const member = diskFiles[index];
    if (id === null || !member) return [];
    const part = { id, format: null, sizeBytes: member.length, checksum: member.checksum ?? undefined };
    return [{ part, range: member }];
  });
  const hardware: ExportedHardware = { ...vm, notes: [...notes, ...vm.notes].slice(0, SOURCE_LIST_LIMITS.entries) };
  return { hardware, parts };
};
