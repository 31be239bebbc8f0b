/** Parses what publishers put next to their images: checksum files and directory listings. */
import { compareNatural } from '../text/natural-order';

/** The checksum of one file, in lowercase hexadecimal. `file` is null for a line that has only a checksum. */
export type ChecksumLine = { readonly file: string | null; readonly digest: string };

const DIGEST = '(?<digest>[0-9a-fA-F]{128}|[0-9a-fA-F]{64})';
/** The default format of GNU coreutils, where "*" marks binary mode. Source: sha256sum(1). */
const GNU_LINE = new RegExp(`^${DIGEST}(?:[ \\t]+\\*?(?<file>\\S.*))?$`);
/** The BSD format, which `sha256sum --tag` also writes. OpenSSL 3 calls the algorithms SHA2-256 and SHA2-512. */
const BSD_LINE = new RegExp(`^SHA(?:2?-)?(?:256|512) ?\\((?<file>.+)\\) ?= ?${DIGEST}$`, 'i');
/** A checksum with the name of its algorithm and no file name, such as `sha256:…`. */
const LABELED_LINE = new RegExp(`^SHA-?(?:256|512) ?[:=] ?${DIGEST}$`, 'i');
/** Longer lines and names are ignored, which bounds the time that a pattern can take. */
const MAX_LINE_LENGTH = 512;
const MAX_FILE_NAME_LENGTH = 200;

/**
 * Returns the SHA-256 and SHA-512 checksums in a checksum file. Other lines are ignored, such as comments and the armor
 * of a clear-signed file (RFC 9580, section 7). The signature is not verified.
 */
export const parseChecksums = (text: string): ChecksumLine[] =>
  text.split('\n').flatMap((untrimmed) => {
    const line = untrimmed.trim();
    if (line.length > MAX_LINE_LENGTH) return [];
    const { digest, file } = (GNU_LINE.exec(line) ?? BSD_LINE.exec(line) ?? LABELED_LINE.exec(line))?.groups ?? {};
    // These are the names that sha256sum and OpenSSL give to standard input.
    const name = file === undefined || file === '-' || file === 'stdin' ? null : file.replace(/^\.\//, '');
    return digest === undefined ? [] : [{ file: name, digest: digest.toLowerCase() }];
  });

/** Removes the directory in which the publisher computed a checksum. */
export const toBaseName = (path: string): string => path.split(/[/\\]/).at(-1) ?? path;

/**
 * Returns the checksum of a file, or null if the lines have none or are ambiguous. An exact name takes precedence over
 * a name with a directory.
 *
 * @param isOwnFile - True if the checksum file belongs to this file alone. Its only entry then counts whatever its name,
 * because publishers rename images after they have computed the checksum.
 */
export const findChecksum = (lines: readonly ChecksumLine[], file: string, isOwnFile: boolean): string | null => {
  const exact = lines.find((line) => line.file === file);
  if (exact !== undefined) return exact.digest;
  const named = lines.filter((line) => toBaseName(line.file ?? '') === file);
  const candidates = named.length === 0 && isOwnFile ? lines : named;
  // A file can have one checksum for each algorithm.
  const digests = new Set(candidates.map(({ digest }) => digest));
  const lengths = new Set([...digests].map(({ length }) => length));
  const isOneFile = new Set(candidates.map((line) => line.file)).size === 1 && lengths.size === digests.size;
  return isOneFile ? (candidates[0]?.digest ?? null) : null;
};

/** Returns the file names that an HTML directory listing links to. */
export const parseDirectoryListing = (html: string): string[] =>
  [...html.matchAll(/href=["']([^"'<>\s]{1,512})["']/gi)].map(([, link = '']) => link.slice(link.lastIndexOf('/') + 1));

/**
 * Returns the file with the highest version numbers among those that match the first pattern that has any match, or
 * null. In a pattern, "*" matches digits and dots, so that it does not match another variant of the image.
 */
export const findLatestFile = (patterns: readonly string[], files: readonly string[]): string | null => {
  for (const pattern of patterns) {
    const expression = new RegExp(`^${pattern.replaceAll(/[.+]/g, '\\$&').replaceAll('*', '\\d[\\d.]*')}$`);
    const matches = files.filter((file) => file.length <= MAX_FILE_NAME_LENGTH && expression.test(file));
    const latest = matches.sort(compareNatural).at(-1);
    if (latest !== undefined) return latest;
  }
  return null;
};
