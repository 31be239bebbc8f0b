/** Implements the listings and the downloads of one file restore session, with the paths and the types of the API. */
import { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { GuestFile, GuestListing, GuestPage } from '@quorate/core/vm-backups/guest-files';
import { writeArchive } from './archive';
import { type GuestEntry, type GuestFiles, MAX_NAMES_BYTES, type Names, takeNames } from './guest-files';
import { parseGuestPath, toPrintable } from './guest-names';

/** Each archive keeps the names of its open directories in memory. */
const MAX_ARCHIVES = 2;
/** The end of the year 9999. Later times have no ISO 8601 form with four digits. */
const MAX_TIME_SECONDS = 253_402_300_799;

const toApiFile = ({ name, type, sizeBytes, modifiedSeconds, linkTarget }: GuestEntry): GuestFile => ({
  name: toPrintable(name),
  type,
  sizeBytes,
  modifiedAt:
    modifiedSeconds === 0 || modifiedSeconds > MAX_TIME_SECONDS
      ? null
      : new Date(modifiedSeconds * 1_000).toISOString(),
  linkTarget: linkTarget === null ? null : toPrintable(linkTarget),
});

export const createBrowser = (files: GuestFiles) => {
  const empty = { fileSystems: [], files: [], nextCursor: null };
  let latest: { readonly path: string; readonly names: Names } | null = null;
  let archiveCount = 0;
  return {
    /** A cursor is a position in the directory's names. A backup never changes, so it is valid in every session. */
    list: async (page: GuestPage, signal: AbortSignal): Promise<GuestListing> => {
      const path = parseGuestPath(page.path);
      if (path.length === 0) {
        const fileSystems = files.listFileSystems();
        return { ...empty, kind: 'file-systems', fileSystems, total: fileSystems.length };
      }
      const stat = await files.stat(path, signal);
      if (stat.type !== 'directory') {
        const file = toApiFile({ ...stat, name: path.at(-1) ?? '', linkTarget: null });
        return { ...empty, kind: 'file', files: [file], total: 1 };
      }
      const all = latest?.path === page.path ? latest.names : await files.listNames(path, MAX_NAMES_BYTES, signal);
      latest = { path: page.path, names: all };
      const offset = Number(page.cursor ?? 0);
      if (offset > 0 && all.text[offset - 1] !== '\0')
        throw new AppError('INVALID_INPUT', { message: 'the cursor does not belong to this directory' });
      const { names, end } = takeNames(all, offset, page.limit);
      const entries = await files.describe(path, names, signal);
      const nextCursor = end < all.text.length ? String(end) : null;
      return { ...empty, kind: 'directory', files: entries.map(toApiFile), total: all.count, nextCursor };
    },
    /** Returns the content of a file, or a directory as a tar archive. The caller must consume or destroy the stream. */
    read: async (apiPath: string, signal: AbortSignal): Promise<Readable> => {
      const path = parseGuestPath(apiPath);
      const stat = path.length === 0 ? null : await files.stat(path, signal);
      if (stat?.type === 'file')
        return Readable.from(files.read(path, { offset: 0, length: stat.sizeBytes }, signal), { objectMode: false });
      if (stat?.type !== 'directory')
        throw new AppError('INVALID_INPUT', {
          message: 'only a regular file, a directory or one file system can be downloaded',
        });
      if (archiveCount >= MAX_ARCHIVES)
        throw new AppError('RATE_LIMITED', {
          message: `${MAX_ARCHIVES} directories of this backup are already being downloaded`,
          hint: 'Wait for one of the downloads to finish.',
        });
      archiveCount += 1;
      return Readable.from(writeArchive(files, path, signal), { objectMode: false }).once('close', () => {
        archiveCount -= 1;
      });
    },
  };
};
export type Browser = ReturnType<typeof createBrowser>;
