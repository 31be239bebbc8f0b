/** Opens an OVA file. An OVF descriptor and the files next to it are presented as one tar archive, without a copy. */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { describeOva } from '@quorate/client/import-sources';
import { decodeOvfText, listFileNameCandidates, readOva } from '@quorate/core/ova/ova';
import { MAX_DESCRIPTOR_BYTES, parseOvf } from '@quorate/core/ova/ovf';
import { type ByteRange, layOutTar } from '@quorate/core/ova/tar';
import { type LocalFile, openLocalFile } from './local-file';
import { joinVersions, type Source } from './source';

/** The values of `--configuration` and `--vm`. */
type Selection = { readonly configuration?: string | undefined; readonly sourceVm?: string | undefined };
type Piece = Uint8Array | LocalFile;

/** @throws AppError `OVA_INVALID`, or `INVALID_INPUT` if the file cannot be read. */
export const openOva = (file: LocalFile, selection: Selection): Promise<Source> => openArchive([file], selection);

/** Opens a descriptor with its manifest, certificate and disks. Throws like `openOva`. */
export const openOvf = async (descriptorPath: string, selection: Selection): Promise<Source> => {
  const toPath = (name: string): string => path.join(path.dirname(descriptorPath), name);
  const open = async (name: string) => ({ ...(await openLocalFile(toPath(name), 'Check its permissions.')), name });
  const descriptor = await open(path.basename(descriptorPath));
  // Reading the archive reports a descriptor that is too large, and a missing disk.
  if (descriptor.sizeBytes > MAX_DESCRIPTOR_BYTES) return openArchive(layOutTar([descriptor]), selection);
  const text = decodeOvfText(await descriptor.read({ offset: 0, length: descriptor.sizeBytes }));
  const diskNames = parseOvf(text, selection).disks.flatMap(({ part }) => (part ? listFileNameCandidates(part) : []));
  const base = descriptor.name.slice(0, -'.ovf'.length);
  const names = [...new Set([`${base}.mf`, `${base}.cert`, ...diskNames])].filter((name) => existsSync(toPath(name)));
  return openArchive(layOutTar([descriptor, ...(await Promise.all(names.map(open)))]), selection);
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

const openArchive = async (pieces: readonly Piece[], selection: Selection): Promise<Source> => {
  const read = async (wholeRange: ByteRange): Promise<Uint8Array> => {
    const reads = locate(pieces, wholeRange).map(({ piece, range }) =>
      piece instanceof Uint8Array ? piece.subarray(range.offset, range.offset + range.length) : piece.read(range),
    );
    return Buffer.concat(await Promise.all(reads));
  };
  const archive = { sizeBytes: pieces.reduce((sum: number, piece) => sum + getSize(piece), 0), read };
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
    version: joinVersions(pieces.flatMap((piece) => (piece instanceof Uint8Array ? [] : piece))),
    namedFiles: [],
  };
};
