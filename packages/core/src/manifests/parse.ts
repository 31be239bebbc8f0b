// Converts manifest files to the JSON documents that the API takes. The replica validates their contents.

import * as z from 'zod';
import type { FieldPath, ManifestProblem } from '../api/manifests';
import { AppError } from '../errors/app-error';
import { formatBytes } from '../text/format';
import { readYamlDocuments, SecretReference } from './read-yaml';

/** The limit for the text of all manifest files together, and for their size once aliases are resolved. */
export const MAX_MANIFEST_TEXT_BYTES = 16 * 2 ** 20;

/** The text of a manifest file. `name` is the path to show in messages. */
export type ManifestFile = { readonly name: string; readonly text: string };

/** The position of a field. The line and the column start at 1. */
type Location = { readonly file: string; readonly line: number; readonly column: number; readonly path: FieldPath };

/** A problem has no location if it concerns a resource that is pruned. */
export type Problem = Partial<Location> & {
  readonly code: string;
  readonly message: string;
  readonly hint?: string | undefined;
};

/** One document as JSON data, and a function that finds its fields in its file. */
export type ParsedDocument = { readonly value: unknown; readonly locate: (path: FieldPath) => Location };

type Secrets = {
  /** Returns the value of `!secret NAME`, or undefined if the user did not supply the secret. */
  readonly find: (name: string) => string | undefined;
  /** Returns a sentence that says how to supply a missing secret. */
  readonly describeSource: (name: string) => string;
};

const DocumentProjectSchema = z.object({ metadata: z.object({ project: z.string() }) });

/** Deeper than any valid manifest. The limit also stops an alias that refers to its own parent. */
const MAX_DEPTH = 32;

/**
 * Parses multi-document YAML files, expands aliases and inserts secrets. Empty documents are left out.
 *
 * @returns The documents are usable only if there are no problems. The problems are the first syntax error of each
 *   file, and every missing secret or invalid value.
 * @throws AppError `INVALID_INPUT` if the expanded documents are too large.
 */
export const parseManifestFiles = (files: readonly ManifestFile[], secrets: Secrets) => {
  const problems: Problem[] = [];
  let expandedSize = 0;
  let isTooDeep = false;
  const toJson = (value: unknown, path: FieldPath, locate: ParsedDocument['locate']): unknown => {
    if (isTooDeep) return null;
    const reject = (message: string) => problems.push({ code: 'INVALID_INPUT', message, ...locate(path) });
    // A few nested aliases can expand to gigabytes. Each value counts as at least 8 characters.
    expandedSize += 8 + String(path.at(-1)).length + (typeof value === 'string' ? value.length : 0);
    if (expandedSize > MAX_MANIFEST_TEXT_BYTES)
      throw new AppError('INVALID_INPUT', {
        message: `the manifests expand beyond the limit of ${formatBytes(MAX_MANIFEST_TEXT_BYTES)} when their YAML aliases are resolved`,
        hint: 'Remove nested or repeated aliases (*name). If there are none, apply the manifests in several sets.',
      });
    if (path.length > MAX_DEPTH) {
      reject('is nested too deeply');
      isTooDeep = true;
      return null;
    }
    if (value instanceof SecretReference) {
      const secret = secrets.find(value.name);
      // CI systems set the variable of an undefined secret to an empty string.
      if (!secret) reject(describeMissingSecret(value.name, secrets));
      return toJson(secret, path, locate);
    }
    // JSON would turn `.inf` and `.nan` into null.
    if (typeof value === 'number' && !Number.isFinite(value)) reject('must be a finite number');
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map((item, index) => toJson(item, [...path, index], locate));
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, toJson(item, [...path, key], locate)]));
  };
  const documents = files.flatMap(({ name: file, text }): ParsedDocument[] => {
    const { documents, error } = readYamlDocuments(text);
    if (error !== null) problems.push({ code: 'INVALID_INPUT', ...error, file, path: [] });
    return documents.flatMap(({ value, findPosition }) => {
      const locate = (path: FieldPath) => ({ file, ...findPosition(path), path });
      return value === null ? [] : [{ value: toJson(value, [], locate), locate }];
    });
  });
  return { documents, problems };
};

/** Adds the position in the files to a problem that a replica has reported. */
export const locateProblem = (
  documents: readonly ParsedDocument[],
  { document, ...problem }: ManifestProblem,
): Problem => ({ ...problem, ...documents[document ?? -1]?.locate(problem.path) });

/** Returns the value of a document's `metadata.project`, or undefined if the document names no project. */
export const getDocumentProject = ({ value }: ParsedDocument): string | undefined =>
  DocumentProjectSchema.safeParse(value).data?.metadata.project;

const describeMissingSecret = (name: string, { describeSource }: Secrets): string =>
  /^\w+$/.test(name)
    ? `the secret ${name} is missing or empty. ${describeSource(name)}`
    : 'the name after !secret must consist of letters, digits and underscores';
