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

type Header = Pick<GuestEntry, 'name' | 'linkTarget' | 'mode' | 'uid' | 'gid' | 'sizeBytes' | 'modifiedSeconds'>;
type Walk = { readonly files: GuestFiles; readonly rootDepth: number; readonly signal: AbortSignal };

const BLOCK_BYTES = 512;
const NAME_FIELD_BYTES = 100;
const TYPE_FLAGS = { file: '0', symlink: '2', directory: '5', longName: 'L', longLinkTarget: 'K' };
const ENTRIES_PER_CALL = 200;
/** A corrupt file system can have a directory that contains itself. */
const MAX_DEPTH = 256;

const pad = (sizeBytes: number): Buffer => Buffer.alloc((BLOCK_BYTES - (sizeBytes % BLOCK_BYTES)) % BLOCK_BYTES);

/** A number that does not fit in octal is stored in base 256. */
const encodeNumber = (value: number, width: number): Buffer => {
  if (value < 8 ** (width - 1)) return Buffer.from(`${value.toString(8).padStart(width - 1, '0')}\0`);
  return Buffer.from(`80${value.toString(16).padStart(2 * (width - 1), '0')}`, 'hex');
};

const encodeBlock = (header: Header, typeFlag: string): Buffer => {
  const block = Buffer.alloc(BLOCK_BYTES);
  block.write(header.name, 0, NAME_FIELD_BYTES, 'latin1');
  encodeNumber(header.mode, 8).copy(block, 100);
  encodeNumber(header.uid, 8).copy(block, 108);
  encodeNumber(header.gid, 8).copy(block, 116);
  encodeNumber(header.sizeBytes, 12).copy(block, 124);
  encodeNumber(header.modifiedSeconds, 12).copy(block, 136);
  // The checksum is computed while its own field contains spaces.
  block.write(`${' '.repeat(8)}${typeFlag}`, 148);
  block.write(header.linkTarget ?? '', 157, NAME_FIELD_BYTES, 'latin1');
  block.write('ustar  ', 257);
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
  ]);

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
  yield encodeHeader({ ...entry, name }, TYPE_FLAGS[entry.type]);
  if (entry.type === 'file') {
    yield* files.read(path, entry.sizeBytes, signal);
    if (entry.sizeBytes % BLOCK_BYTES > 0) yield pad(entry.sizeBytes);
  }
  if (entry.type !== 'directory') return;
  const all = await files.listNames(path, maxNamesBytes, signal);
  for (let offset = 0; offset < all.text.length; ) {
    const { names, end } = takeNames(all, offset, ENTRIES_PER_CALL);
    offset = end;
    for (const child of await files.describe(path, names, signal))
      yield* writeEntry(walk, { path: [...path, child.name], entry: child }, maxNamesBytes - all.text.length);
  }
}

/**
 * Yields an archive whose only top-level entry is the directory. Symbolic links in the directory are stored and not
 * followed. Devices, sockets and named pipes are omitted. Throws if any other entry cannot be read.
 */
export async function* writeArchive(files: GuestFiles, path: GuestPath, signal: AbortSignal): AsyncGenerator<Buffer> {
  const entry = { ...(await files.stat(path, signal)), name: '', linkTarget: null };
  yield* writeEntry({ files, rootDepth: path.length - 1, signal }, { path, entry }, MAX_NAMES_BYTES);
  yield Buffer.alloc(2 * BLOCK_BYTES);
}
