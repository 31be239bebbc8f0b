/**
 * Finds the data in a guest's sparse file without reading its holes, which can span terabytes. guestfsd has no call for
 * that, so the appliance's GNU tar starts an archive of the file, and the map is taken from the first header.
 *
 * Source: the GNU tar manual, "Storing Sparse Files", format 0.1.
 */
import { shellQuote } from '@quorate/core/text/shell-quote';
import type { Guestfsd } from '@quorate/qemu/guestfs/daemon-client';

/** A part of a file, in bytes. */
export type Extent = { readonly offset: number; readonly length: number };

export const TAR_BLOCK_BYTES = 512;
/** Allows over 100,000 extents, and fits in one response. */
const MAX_MAP_BYTES = 3 * 2 ** 20;
/** NTFS does not report holes, so tar reads the whole file, during which the session serves no other call. */
const TIMEOUT_SECONDS = 120;

/**
 * The appliance is untrusted. With a partial block before the end of the file, GNU tar would extract more blocks than
 * the archive's header declares, and would then read file content as a header.
 */
const parseMap = (header: string, sizeBytes: number): Extent[] | null => {
  const numbers = /^\d+ GNU\.sparse\.map=([\d,]+)$/m.exec(header)?.[1]?.split(',').map(Number) ?? [];
  const extents: Extent[] = [];
  let end = 0;
  for (let index = 0; index + 1 < numbers.length; index += 2) {
    const [offset = 0, length = 0] = numbers.slice(index, index + 2);
    if (offset < end || (length % TAR_BLOCK_BYTES > 0 && offset + length !== sizeBytes)) return null;
    extents.push({ offset, length });
    end = offset + length;
  }
  return end === sizeBytes ? extents : null;
};

/**
 * Returns the ascending extents of a file that hold data. The last one ends at the end of the file, and can be empty.
 * Returns null if the map is unavailable, too large or invalid.
 *
 * @param file - The path in the mounted file system, as a byte string.
 */
export const readSparseMap = async (guestfsd: Guestfsd, file: string, sizeBytes: number): Promise<Extent[] | null> => {
  // The shell runs outside the file system, where an absolute symbolic link has another meaning.
  const path = (await guestfsd.call('realpath', file)).string();
  // The file is tar's standard input, so that its name does not appear in the header.
  const input = `"$root"${shellQuote(path)}`;
  const script = [
    `timeout ${TIMEOUT_SECONDS} tar -chf - --sparse-version=0.1 --format=posix /proc/self/fd/0 2>/dev/null <${input}`,
    `tail -c +${TAR_BLOCK_BYTES + 1}`,
    `head -c ${MAX_MAP_BYTES}`,
    'head -z -n 1',
  ].join(' | ');
  return parseMap((await guestfsd.call('debug', 'sh', [script])).string(), sizeBytes);
};
