/** Opens an OVA file, or an OVF descriptor and the files next to it. */

import { existsSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import path from 'node:path';
import { openOvaSource } from '@quorate/client/import-ova';
import { decodeOvfText, listFileNameCandidates } from '@quorate/core/ova/ova';
import { MAX_DESCRIPTOR_BYTES, parseOvf } from '@quorate/core/ova/ovf';
import { layOutTar } from '@quorate/core/ova/tar';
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
  const files = await Promise.all(names.map(open));
  // An unpacked archive can contain device nodes, and links to any file that this user may read.
  const dir = await realpath(path.dirname(descriptorPath));
  const foreign = files.filter((file) => file.isDevice || path.dirname(file.path) !== dir);
  return {
    ...(await openArchive(layOutTar([descriptor, ...files]), selection)),
    namedFiles: foreign.map((file) => `${file.name}: ${file.path}`),
  };
};

const openArchive = async (pieces: readonly Piece[], selection: Selection): Promise<Source> => ({
  ...(await openOvaSource(pieces, selection)),
  version: joinVersions(pieces.flatMap((piece) => (piece instanceof Uint8Array ? [] : piece))),
  namedFiles: [],
});
