/** Reads an OVA file: a tar archive with an OVF descriptor, an optional manifest of checksums, and the VM's disks. */

import type { ExportedHardware } from '../api/vm-import';
import { toSafeText } from '../vm-import/source-text';
import { invalidOvaError } from './invalid-ova';
import { MAX_DESCRIPTOR_BYTES, type OvfSelection, parseOvf } from './ovf';
import { type ByteRange, listTarFiles, type RandomAccessFile } from './tar';

export const CHECKSUM_ALGORITHMS = ['sha1', 'sha256', 'sha512'] as const;
/** A checksum from a manifest, in lowercase hexadecimal. */
export type OvaChecksum = { readonly algorithm: (typeof CHECKSUM_ALGORITHMS)[number]; readonly hex: string };
/** A file in the archive. `checksum` is null if no manifest lists the file. */
export type OvaMember = ByteRange & { readonly name: string; readonly checksum: OvaChecksum | null };

export type Ova = {
  readonly vm: ExportedHardware;
  readonly descriptor: OvaMember & { readonly text: string };
  /** The file of each entry of `vm.disks`, or null for an empty disk. */
  readonly diskFiles: readonly (OvaMember | null)[];
  /** Sentences for users about checks that the import cannot perform. */
  readonly notes: readonly string[];
};

const MAX_MANIFEST_BYTES = 65_536;
const HEX_LENGTHS = { sha1: 40, sha256: 64, sha512: 128 };

/** Decodes a descriptor or a manifest. Tools on Windows sometimes write UTF-16, with a byte order mark. */
export const decodeOvfText = (bytes: Uint8Array): string =>
  new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8').decode(bytes);

/** Parses lines such as `SHA256(disk1.vmdk)= 0a1b…`. OpenSSL 3 writes the algorithm as `SHA2-256`. */
const parseManifest = (text: string): ReadonlyMap<string, OvaChecksum> => {
  const lines = text.split('\n').map((line) => line.trim());
  const parseLine = (line: string): [string, OvaChecksum] => {
    const [, bits, name = '', hex = ''] = /^SHA(?:2?-)?(1|256|512) ?\((.{1,255})\) ?= ?([0-9a-f]+)$/i.exec(line) ?? [];
    const algorithm = CHECKSUM_ALGORITHMS.find((candidate) => candidate === `sha${bits}`);
    if (algorithm === undefined || hex.length !== HEX_LENGTHS[algorithm])
      throw invalidOvaError(
        `the manifest has a line without a SHA-1, SHA-256 or SHA-512 checksum: ${toSafeText(line)}`,
      );
    return [name.replace(/^\.\//, ''), { algorithm, hex: hex.toLowerCase() }];
  };
  return new Map(lines.filter((line) => line !== '').map(parseLine));
};

/** Returns the names under which a referenced file may be stored. A reference is a URI, but few exporters escape it. */
export const listFileNameCandidates = (reference: string): string[] => [reference, reference.replaceAll('%20', ' ')];

const openArchive = async (file: RandomAccessFile) => {
  const files = await listTarFiles(file);
  const readText = async ([name, range]: readonly [string, ByteRange], maxBytes: number): Promise<string> => {
    if (range.length > maxBytes) throw invalidOvaError(`${toSafeText(name)} is larger than ${maxBytes / 1024} KiB`);
    return range.length === 0 ? '' : decodeOvfText(await file.read(range));
  };
  // The tar command of macOS adds a metadata file named "._NAME" for each file.
  const findBySuffix = (suffix: string) =>
    [...files].filter(([name]) => name.toLowerCase().endsWith(suffix) && !/(^|\/)\._/.test(name));
  const [descriptor, ...otherDescriptors] = findBySuffix('.ovf');
  if (descriptor === undefined) throw invalidOvaError('the archive does not contain an OVF descriptor (.ovf)');
  if (otherDescriptors.length > 0)
    throw invalidOvaError('the archive contains several OVF descriptors', 'Export each VM to its own OVA file.');
  const text = await readText(descriptor, MAX_DESCRIPTOR_BYTES);
  return { files, findBySuffix, readText, descriptor, text };
};

/** Returns the text of the archive's descriptor. Throws like `readOva`. */
export const readOvaDescriptor = async (file: RandomAccessFile): Promise<string> => (await openArchive(file)).text;

/**
 * Reads the descriptor and the manifest, and locates the disks. It does not read the disks or verify a checksum.
 *
 * @param parseDescriptor - Replaces `parseOvf`, so that a replica can parse the descriptor in another process.
 * @throws AppError `OVA_INVALID`, and the errors of `file.read`.
 */
export const readOva = async (
  file: RandomAccessFile,
  selection: OvfSelection = {},
  parseDescriptor: (text: string, selection: OvfSelection) => ExportedHardware | Promise<ExportedHardware> = parseOvf,
): Promise<Ova> => {
  const { files, findBySuffix, readText, descriptor, text } = await openArchive(file);
  const vm = await parseDescriptor(text, selection);
  const [manifest] = findBySuffix('.mf');
  const checksums = parseManifest(manifest === undefined ? '' : await readText(manifest, MAX_MANIFEST_BYTES));
  const directory = descriptor[0].slice(0, descriptor[0].lastIndexOf('/') + 1);
  const findMember = (reference: string): OvaMember => {
    for (const name of listFileNameCandidates(reference)) {
      const range = files.get(directory + name);
      if (range !== undefined && range.length > 0)
        return { ...range, name: toSafeText(name), checksum: checksums.get(name) ?? checksums.get(reference) ?? null };
    }
    throw invalidOvaError(
      `the OVA file is incomplete: the disk ${toSafeText(reference)} is missing or empty`,
      'Download or export the OVA file again.',
    );
  };
  const diskFiles = vm.disks.map((disk) => (disk.part === null ? null : findMember(disk.part)));
  const unverified = diskFiles.flatMap((member) => (member?.checksum === null ? [member.name] : []));
  const notes = [
    unverified.length > 0 && `The export has no checksum for ${toSafeText(unverified.join(', '), 200)}.`,
    findBySuffix('.cert').length > 0 && 'The signature of the export is not verified.',
  ].filter((note) => note !== false);
  return { vm, descriptor: { ...findMember(descriptor[0].slice(directory.length)), text }, diskFiles, notes };
};
