import { type ManifestFile, type ParsedDocument, parseManifestFiles } from '@quorate/core/manifests/parse';
import { ManifestError } from './problems';

/**
 * Converts manifest files to the JSON documents that the API takes.
 *
 * @param find - Returns the value of a secret, or undefined if the user did not supply the secret.
 * @throws AppError `INVALID_INPUT` with the first syntax error of each file and with every missing secret, or if the
 *   expanded documents are too large.
 */
export const parseManifests = (
  files: readonly ManifestFile[],
  find: (name: string) => string | undefined,
): ParsedDocument[] => {
  const describeSource = (name: string) => `Set QUORATE_SECRET_${name}, or use --secret-file ${name}=FILE.`;
  const { documents, problems } = parseManifestFiles(files, { find, describeSource });
  if (problems.length > 0) throw new ManifestError(problems);
  return documents;
};
