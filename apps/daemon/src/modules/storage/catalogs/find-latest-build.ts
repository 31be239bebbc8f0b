/** Asks a publisher's server, or a mirror of it, for the latest build of a catalog image and its checksum. */
import type { CatalogSource } from '@quorate/core/api/image-catalogs';
import { AppError } from '@quorate/core/errors/app-error';
import type { Parse } from '../../../platform/parsing/parser';
import { checksumsParser, listingParser } from './parsers';

/** A file at the publisher. `digest` is its SHA-256 or SHA-512 checksum, in hexadecimal. */
export type PublishedBuild = { readonly url: string; readonly digest: string };

const FILE_PLACEHOLDER = '{file}';

/**
 * Finds the latest build in the checksum file. If each image has its own checksum file, the name of the build comes
 * from the directory listing instead.
 *
 * @param baseUrl - The catalog's URL, which ends with a slash.
 * @param readText - Downloads a small text file.
 * @throws AppError `NOT_FOUND` if the publisher lists no matching file or no checksum, and the errors of `readText`.
 */
export const findLatestBuild = async (
  baseUrl: string,
  { directory, files, checksums }: CatalogSource,
  { readText, parse }: { readonly readText: (url: string) => Promise<string>; readonly parse: Parse },
): Promise<PublishedBuild> => {
  const directoryUrl = baseUrl + directory;
  const requireMatch = (file: string | null, url: string): string => {
    if (file === null) throw new AppError('NOT_FOUND', { message: `${url} lists no file named ${files.join(' or ')}` });
    return file;
  };
  const fixedName = files.length === 1 ? files.find((name) => !name.includes('*')) : undefined;
  const findInListing = async (): Promise<string> => {
    if (fixedName !== undefined) return fixedName;
    const text = await readText(directoryUrl);
    return requireMatch(await parse(listingParser, { text, patterns: files }), directoryUrl);
  };
  const hasOwnFile =
    checksums.includes(FILE_PLACEHOLDER) || (fixedName !== undefined && checksums.startsWith(`${fixedName}.`));
  const listedFile = hasOwnFile ? await findInListing() : null;
  const checksumsUrl = directoryUrl + checksums.replace(FILE_PLACEHOLDER, listedFile ?? '');
  const found = await parse(checksumsParser, { text: await readText(checksumsUrl), patterns: files, listedFile });
  const file = requireMatch(found.file, checksumsUrl);
  if (found.digest === null)
    throw new AppError('NOT_FOUND', { message: `${checksumsUrl} has no SHA-256 or SHA-512 checksum for ${file}` });
  return { url: directoryUrl + file, digest: found.digest };
};
