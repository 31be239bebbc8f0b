/**
 * Locates the files in a tar archive by reading only its headers, and builds such headers. The tar libraries on npm
 * read an archive as a stream, which would mean reading gigabytes of disk content to list an OVA file.
 *
 * Source: POSIX.1-2017, "pax", for ustar and extended headers, and the GNU tar manual for long names and sizes.
 */
import { toSafeText } from '../vm-import/source-text';
import { invalidOvaError } from './invalid-ova';

/** The position of a file's content, in bytes. */
export type ByteRange = { readonly offset: number; readonly length: number };
/** A file that can be read at any position. `read` is never called beyond `sizeBytes`. */
export type RandomAccessFile = { readonly sizeBytes: number; readonly read: (range: ByteRange) => Promise<Uint8Array> };

const BLOCK_BYTES = 512;
const MAX_HEADERS = 256;
const MAX_EXTENDED_HEADER_BYTES = 16_384;
const FIELDS = {
  name: [0, 100],
  mode: [100, 108],
  size: [124, 136],
  checksum: [148, 156],
  type: [156, 157],
  magic: [257, 265],
  prefix: [345, 500],
} as const;
const USTAR_MAGIC = 'ustar\u000000';

const decode = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const getField = (header: Uint8Array, field: keyof typeof FIELDS) =>
  header.subarray(FIELDS[field][0], FIELDS[field][1]);
const toText = (bytes: Uint8Array): string => decode(bytes).split('\0')[0] ?? '';

/** Parses an octal number, or the base-256 form that GNU tar uses from 8 GiB. Returns NaN for anything else. */
const toNumber = (bytes: Uint8Array): number => {
  if (bytes[0] === 0x80) return bytes.subarray(1).reduce((value, byte) => value * 256 + byte, 0);
  const digits = toText(bytes).trim();
  return /^[0-7]*$/.test(digits) ? Number(`0o0${digits}`) : Number.NaN;
};

const computeChecksum = (header: Uint8Array): number =>
  header.reduce((sum, byte, index) => sum + (index >= FIELDS.checksum[0] && index < FIELDS.checksum[1] ? 32 : byte), 0);

const getPaddingBytes = (length: number): number => (BLOCK_BYTES - (length % BLOCK_BYTES)) % BLOCK_BYTES;

type Overrides = { readonly name?: string | undefined; readonly size?: string | undefined };

const parseExtendedHeader = (text: string): Overrides => ({
  name: /^\d{1,6} path=(.*)$/m.exec(text)?.[1],
  size: /^\d{1,6} size=(\d{1,15})$/m.exec(text)?.[1],
});

const notAnArchiveError = (head: Uint8Array) =>
  head[0] === 0x1f && head[1] === 0x8b
    ? invalidOvaError('the file is compressed with gzip', 'Decompress the file with "gzip -dc FILE > NEW.ova" first.')
    : invalidOvaError('the file is not an OVA file, because it is not a tar archive');

/** Builds the error for an archive that ends too early. */
const truncatedError = (detail: string) =>
  invalidOvaError(`the OVA file is truncated: ${detail}`, 'Download or export the OVA file again.');

/** Validates the header at `position` in an archive of `sizeBytes`, and returns the entry that it describes. */
const parseHeader = (
  header: Uint8Array,
  { position, sizeBytes }: { readonly position: number; readonly sizeBytes: number },
  overrides: Overrides,
) => {
  if (header.length < BLOCK_BYTES) throw truncatedError('it ends within a tar header');
  const length = overrides.size === undefined ? toNumber(getField(header, 'size')) : Number(overrides.size);
  if (toNumber(getField(header, 'checksum')) !== computeChecksum(header) || !Number.isSafeInteger(length))
    throw position === 0 ? notAnArchiveError(header) : invalidOvaError(`the tar header at byte ${position} is corrupt`);
  const prefix = decode(getField(header, 'magic')) === USTAR_MAGIC ? toText(getField(header, 'prefix')) : '';
  const path = overrides.name ?? `${prefix}${prefix === '' ? '' : '/'}${toText(getField(header, 'name'))}`;
  const name = path.replace(/^\.\//, '');
  const range = { offset: position + BLOCK_BYTES, length };
  const missingBytes = range.offset + length - sizeBytes;
  if (missingBytes > 0) throw truncatedError(`${missingBytes} bytes of ${toSafeText(name)} are missing`);
  return { name, range, type: toText(getField(header, 'type')) };
};

/** Reads a pax header (type "x") or a GNU long name (type "L"). Either applies to the next entry. */
const readOverrides = async (
  read: RandomAccessFile['read'],
  { type, range }: { readonly type: 'x' | 'L'; readonly range: ByteRange },
): Promise<Overrides> => {
  if (range.length > MAX_EXTENDED_HEADER_BYTES)
    throw invalidOvaError(`the tar header at byte ${range.offset - BLOCK_BYTES} is too large`);
  const text = range.length === 0 ? '' : toText(await read(range));
  return type === 'L' ? { name: text } : parseExtendedHeader(text);
};

/**
 * Lists the regular files of an archive by name. Links and directories are ignored.
 *
 * @throws AppError `OVA_INVALID` if the archive is corrupt or truncated, or has too many or duplicate entries.
 */
export const listTarFiles = async ({ sizeBytes, read }: RandomAccessFile): Promise<ReadonlyMap<string, ByteRange>> => {
  const files = new Map<string, ByteRange>();
  let overrides: Overrides = {};
  if (sizeBytes < BLOCK_BYTES)
    throw notAnArchiveError(sizeBytes < 2 ? encode('') : await read({ offset: 0, length: 2 }));
  // Some exporters omit the empty blocks at the end of the archive.
  for (let position = 0, count = 0; position < sizeBytes; count += 1) {
    const header = await read({ offset: position, length: Math.min(BLOCK_BYTES, sizeBytes - position) });
    if (position > 0 && header.every((byte) => byte === 0)) break;
    if (count === MAX_HEADERS) throw invalidOvaError(`the OVA file has more than ${MAX_HEADERS} entries`);
    const { name, type, range } = parseHeader(header, { position, sizeBytes }, overrides);
    overrides = {};
    if (type === 'x' || type === 'L') {
      overrides = await readOverrides(read, { type, range });
    } else if (type === '' || type === '0') {
      if (files.has(name)) throw invalidOvaError(`the OVA file contains ${toSafeText(name)} twice`);
      files.set(name, range);
    }
    position = range.offset + range.length + getPaddingBytes(range.length);
  }
  return files;
};

const buildHeader = (name: Uint8Array, sizeBytes: number, type: string): Uint8Array => {
  const header = new Uint8Array(BLOCK_BYTES);
  const set = (field: keyof typeof FIELDS, text: string) => getField(header, field).set(encode(text));
  header.set(name.subarray(0, FIELDS.name[1]));
  set('mode', '0000644');
  set('type', type);
  set('magic', USTAR_MAGIC);
  if (sizeBytes < 8 ** 11) set('size', sizeBytes.toString(8).padStart(11, '0'));
  else {
    header[FIELDS.size[0]] = 0x80;
    new DataView(header.buffer).setBigUint64(FIELDS.size[1] - 8, BigInt(sizeBytes));
  }
  set('checksum', computeChecksum(header).toString(8).padStart(6, '0'));
  return header;
};

/** Returns the parts of an archive in order: headers and padding as bytes, and the given files for their content. */
export const layOutTar = <File extends { readonly name: string; readonly sizeBytes: number }>(
  files: readonly File[],
): (Uint8Array | File)[] => [
  ...files.flatMap((file) => {
    const name = encode(file.name);
    const longName =
      name.length > FIELDS.name[1]
        ? [buildHeader(encode('././@LongLink'), name.length, 'L'), name, new Uint8Array(getPaddingBytes(name.length))]
        : [];
    return [...longName, buildHeader(name, file.sizeBytes, '0'), file, new Uint8Array(getPaddingBytes(file.sizeBytes))];
  }),
  new Uint8Array(2 * BLOCK_BYTES),
];
