/**
 * Writes a guest's directory as a tar archive. The agent builds every header itself, so even a compromised appliance
 * cannot add a path outside the directory. Source: the GNU tar manual, "Basic Tar Format".
 */
import {
  type GuestEntry,
  type GuestFiles,
  type GuestPath,
  MAX_NAMES_BYTES,
  takeNames,
  unreadableError,
} from './guest-files';
import { type Extent, TAR_BLOCK_BYTES } from './sparse-map';

type Header = Pick<GuestEntry, 'name' | 'linkTarget' | 'mode' | 'uid' | 'gid' | 'sizeBytes' | 'modifiedSeconds'> & {
  /** For a sparse file, the parts that the archive stores. */
  readonly extents?: readonly Extent[];
};
type Walk = { readonly files: GuestFiles; readonly rootDepth: number; readonly signal: AbortSignal };

const NAME_FIELD_BYTES = 100;
const TYPE_FLAGS = { file: '0', symlink: '2', directory: '5', sparse: 'S', longName: 'L', longLinkTarget: 'K' };
/** The number of extents in a sparse file's header, and in each block that follows the header. */
const HEADER_EXTENTS = 4;
const BLOCK_EXTENTS = 21;
/** A smaller gap between a file's size and its space can mean that the inode holds the data. */
const MIN_HOLE_BYTES = 4_096;
const ENTRIES_PER_CALL = 200;
/** A corrupt file system can have a directory that contains itself. */
const MAX_DEPTH = 256;

const pad = (sizeBytes: number): Buffer =>
  Buffer.alloc((TAR_BLOCK_BYTES - (sizeBytes % TAR_BLOCK_BYTES)) % TAR_BLOCK_BYTES);

/** A number that does not fit in octal is stored in base 256. */
const encodeNumber = (value: number, width: number): Buffer => {
  if (value < 8 ** (width - 1)) return Buffer.from(`${value.toString(8).padStart(width - 1, '0')}\0`);
  return Buffer.from(`80${value.toString(16).padStart(2 * (width - 1), '0')}`, 'hex');
};

const sumLengths = (extents: readonly Extent[]): number => extents.reduce((sum, { length }) => sum + length, 0);

/** Encodes `count` extents from the index `start`, followed by the flag that says whether more extents exist. */
const encodeExtents = (extents: readonly Extent[], start: number, count: number): Buffer => {
  const numbers = extents.slice(start, start + count).flatMap(({ offset, length }) => [offset, length]);
  const fields = Buffer.concat(
    numbers.map((value) => encodeNumber(value, 12)),
    24 * count,
  );
  return Buffer.concat([fields, Buffer.of(start + count < extents.length ? 1 : 0)]);
};

const encodeExtentBlocks = (extents: readonly Extent[] = []): Buffer[] => {
  const blocks: Buffer[] = [];
  for (let start = HEADER_EXTENTS; start < extents.length; start += BLOCK_EXTENTS)
    blocks.push(Buffer.concat([encodeExtents(extents, start, BLOCK_EXTENTS)], TAR_BLOCK_BYTES));
  return blocks;
};

const encodeBlock = ({ extents, ...header }: Header, typeFlag: string): Buffer => {
  const block = Buffer.alloc(TAR_BLOCK_BYTES);
  block.write(header.name, 0, NAME_FIELD_BYTES, 'latin1');
  encodeNumber(header.mode, 8).copy(block, 100);
  encodeNumber(header.uid, 8).copy(block, 108);
  encodeNumber(header.gid, 8).copy(block, 116);
  encodeNumber(extents ? sumLengths(extents) : header.sizeBytes, 12).copy(block, 124);
  encodeNumber(header.modifiedSeconds, 12).copy(block, 136);
  // The checksum is computed while its own field contains spaces.
  block.write(`${' '.repeat(8)}${typeFlag}`, 148);
  block.write(header.linkTarget ?? '', 157, NAME_FIELD_BYTES, 'latin1');
  block.write('ustar  ', 257);
  if (extents)
    Buffer.concat([encodeExtents(extents, 0, HEADER_EXTENTS), encodeNumber(header.sizeBytes, 12)]).copy(block, 386);
  const checksum = block.reduce((sum, byte) => sum + byte, 0);
  encodeNumber(checksum, 7).copy(block, 148);
  return block;
};

const encodeLongText = (text: string | null, typeFlag: string): Buffer[] => {
  if (text === null || text.length < NAME_FIELD_BYTES) return [];
  const content = Buffer.from(`${text}\0`, 'latin1');
  const header = { name: '././@LongLink', linkTarget: null, mode: 0, uid: 0, gid: 0, modifiedSeconds: 0 };
  return [encodeBlock({ ...header, sizeBytes: content.length }, typeFlag), content, pad(content.length)];
};

const encodeHeader = (header: Header, typeFlag: string): Buffer =>
  Buffer.concat([
    ...encodeLongText(header.linkTarget, TYPE_FLAGS.longLinkTarget),
    ...encodeLongText(header.name, TYPE_FLAGS.longName),
    encodeBlock(header, typeFlag),
    ...encodeExtentBlocks(header.extents),
  ]);

async function* writeFile({ files, signal }: Walk, path: GuestPath, file: GuestEntry): AsyncGenerator<Buffer> {
  const { sizeBytes, allocatedBytes } = file;
  const map = sizeBytes - allocatedBytes < MIN_HOLE_BYTES ? null : await files.mapData(path, sizeBytes, signal);
  yield map === null ? encodeHeader(file, TYPE_FLAGS.file) : encodeHeader({ ...file, extents: map }, TYPE_FLAGS.sparse);
  const extents = map ?? [{ offset: 0, length: sizeBytes }];
  for (const extent of extents) yield* files.read(path, extent, signal);
  const storedBytes = sumLengths(extents);
  if (storedBytes % TAR_BLOCK_BYTES > 0) yield pad(storedBytes);
}

async function* writeEntry(
  walk: Walk,
  { path, entry }: { readonly path: GuestPath; readonly entry: GuestEntry },
  maxNamesBytes: number,
): AsyncGenerator<Buffer> {
  const { files, rootDepth, signal } = walk;
  if (entry.type === 'special') return;
  if (entry.type === 'unreadable') throw unreadableError(path, 'its inode is corrupt, or its path is too long');
  if (path.length > MAX_DEPTH) throw unreadableError(path, 'the directories are nested too deeply');
  const name = path.slice(rootDepth).join('/') + (entry.type === 'directory' ? '/' : '');
  if (entry.type === 'file') return yield* writeFile(walk, path, { ...entry, name });
  yield encodeHeader({ ...entry, name }, TYPE_FLAGS[entry.type]);
  if (entry.type !== 'directory') return;
  const all = await files.listNames(path, maxNamesBytes, signal);
  for (let offset = 0; offset < all.text.length;) {
    const { names, end } = takeNames(all, offset, ENTRIES_PER_CALL);
    offset = end;
    for (const child of await files.describe(path, names, signal))
      yield* writeEntry(walk, { path: [...path, child.name], entry: child }, maxNamesBytes - all.text.length);
  }
}

/**
 * Yields an archive whose only top-level entry is the directory. Symbolic links in the directory are stored and not
 * followed. The holes of sparse files are not stored. Devices, sockets and named pipes are omitted. Throws if any other
 * entry cannot be read.
 */
export async function* writeArchive(files: GuestFiles, path: GuestPath, signal: AbortSignal): AsyncGenerator<Buffer> {
  const entry = { ...(await files.stat(path, signal)), name: '', linkTarget: null };
  yield* writeEntry({ files, rootDepth: path.length - 1, signal }, { path, entry }, MAX_NAMES_BYTES);
  yield Buffer.alloc(2 * TAR_BLOCK_BYTES);
}
