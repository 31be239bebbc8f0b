/** Asks a publisher's server, or a mirror of it, for the latest build of a catalog image and its checksum. */
import type { CatalogSource } from '@quorate/core/api/image-catalogs';
import { findLatestFile, parseChecksums, parseDirectoryListing } from '@quorate/core/catalog/publisher-files';
import { AppError } from '@quorate/core/errors/app-error';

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
  readText: (url: string) => Promise<string>,
): Promise<PublishedBuild> => {
  const directoryUrl = baseUrl + directory;
  const requireMatch = (names: readonly string[], url: string): string => {
    const file = findLatestFile(files, names);
    if (file === null) throw new AppError('NOT_FOUND', { message: `${url} lists no file named ${files.join(' or ')}` });
    return file;
  };
  const findInListing = async (): Promise<string> => {
    const fixedName = files.length === 1 ? files.find((name) => !name.includes('*')) : undefined;
    return fixedName ?? requireMatch(parseDirectoryListing(await readText(directoryUrl)), directoryUrl);
  };
  const listedFile = checksums.includes(FILE_PLACEHOLDER) ? await findInListing() : null;
  const checksumsUrl = directoryUrl + checksums.replace(FILE_PLACEHOLDER, listedFile ?? '');
  const lines = parseChecksums(await readText(checksumsUrl));
  const checkedFiles = lines.flatMap((line) => line.file ?? []);
  const file = listedFile ?? requireMatch(checkedFiles, checksumsUrl);
  const line = lines.find((entry) => (entry.file ?? listedFile) === file);
  if (line === undefined)
    throw new AppError('NOT_FOUND', { message: `${checksumsUrl} has no SHA-256 or SHA-512 checksum for ${file}` });
  return { url: directoryUrl + file, digest: line.digest };
};
