/**
 * Opens a local export as an OVA file. An OVF descriptor and the files next to it are presented as one tar archive, so
 * no temporary copy is needed and the cluster handles only one format.
 */
import { createReadStream } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import path from 'node:path';
import { buffer } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { decodeOvfText, listFileNameCandidates, readOva } from '@quorate/core/ova/ova';
import { MAX_DESCRIPTOR_BYTES, type OvfSelection, parseOvf } from '@quorate/core/ova/ovf';
import { type ByteRange, layOutTar } from '@quorate/core/ova/tar';

type LocalFile = { readonly name: string; readonly path: string; readonly sizeBytes: number };
type Part = Uint8Array | LocalFile;

const CHUNK_BYTES = 2 ** 20;

const findFile = async (directory: string, name: string): Promise<LocalFile[]> => {
  const file = path.join(directory, name);
  const stats = await stat(file).catch(() => null);
  return stats?.isFile() ? [{ name, path: file, sizeBytes: stats.size }] : [];
};

/** Lists the descriptor, its manifest and certificate, and the disks. Reading the archive reports a missing disk. */
const listExportFiles = async (descriptor: LocalFile, selection: OvfSelection): Promise<LocalFile[]> => {
  if (descriptor.sizeBytes > MAX_DESCRIPTOR_BYTES) return [descriptor];
  const { disks } = parseOvf(decodeOvfText(await readFile(descriptor.path)), selection);
  const base = descriptor.name.slice(0, -'.ovf'.length);
  const diskNames = disks.flatMap(({ part }) => (part === null ? [] : listFileNameCandidates(part)));
  const names = [...new Set([`${base}.mf`, `${base}.cert`, ...diskNames])];
  const found = await Promise.all(names.map((name) => findFile(path.dirname(descriptor.path), name)));
  return [descriptor, ...found.flat()];
};

const getSize = (part: Part): number => (part instanceof Uint8Array ? part.length : part.sizeBytes);

async function* readParts(parts: readonly Part[], { offset, length }: ByteRange): AsyncGenerator<Uint8Array> {
  let partOffset = 0;
  for (const part of parts) {
    const start = Math.max(0, offset - partOffset);
    const end = Math.min(getSize(part), offset + length - partOffset);
    partOffset += getSize(part);
    if (start >= end) continue;
    if (part instanceof Uint8Array) yield part.subarray(start, end);
    else yield* createReadStream(part.path, { start, end: end - 1, highWaterMark: CHUNK_BYTES });
  }
}

/**
 * Reads an `.ova` file, or an `.ovf` file with its disks.
 *
 * @returns The parsed export, and the archive in the form that `uploadContent` takes.
 * @throws AppError `OVA_INVALID`, or `INVALID_INPUT` if a file cannot be read.
 */
export const openLocalOva = async (file: string, selection: OvfSelection) => {
  const unreadable = new AppError('INVALID_INPUT', {
    message: `cannot read ${file}`,
    hint: 'Specify a local .ova file, or an .ovf file with its disks next to it. Download a URL first.',
  });
  const [local] = await findFile(path.dirname(file), path.basename(file));
  if (local === undefined) throw unreadable;
  try {
    const parts = /\.ovf$/i.test(file) ? layOutTar(await listExportFiles(local, selection)) : [local];
    const sizeBytes = parts.reduce((sum: number, part) => sum + getSize(part), 0);
    const ova = await readOva({ sizeBytes, read: (range) => buffer(readParts(parts, range)) }, selection);
    const read = (offset: number) => readParts(parts, { offset, length: sizeBytes - offset });
    return { ova, content: { label: file, sizeBytes, read } };
  } catch (error) {
    throw error instanceof AppError ? error : unreadable;
  }
};
