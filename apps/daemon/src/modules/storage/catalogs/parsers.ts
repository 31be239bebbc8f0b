/** The parsers for the files of a publisher, which can have several megabytes and are matched against patterns. */
import {
  findChecksum,
  findLatestFile,
  parseChecksums,
  parseDirectoryListing,
  toBaseName,
} from '@quorate/core/catalog/publisher-files';
import type { Parser } from '../../../platform/parsing/parser';

type Search = { readonly text: string; readonly patterns: readonly string[] };

/** Returns the latest file that matches, or null. */
export const listingParser: Parser<Search, string | null> = {
  subject: 'the directory listing',
  parse: ({ text, patterns }) => findLatestFile(patterns, parseDirectoryListing(text)),
};

/** Returns `listedFile` or else the latest file that matches, with its checksum. A missing value is null. */
export const checksumsParser: Parser<
  Search & { readonly listedFile: string | null },
  { readonly file: string | null; readonly digest: string | null }
> = {
  subject: 'the checksum file',
  parse: ({ text, patterns, listedFile }) => {
    const lines = parseChecksums(text);
    const names = lines.flatMap((line) => line.file ?? []).map(toBaseName);
    const file = listedFile ?? findLatestFile(patterns, names);
    return { file, digest: file === null ? null : findChecksum(lines, file, listedFile !== null) };
  },
};
