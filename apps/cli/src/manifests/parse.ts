/**
 * Converts manifest files to the JSON documents that the API takes. The replica validates their contents.
 *
 * This file uses js-yaml, because the `yaml` package needs about five times as long for a manifest of 1,000 VMs.
 */
import type { FieldPath } from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import { CORE_SCHEMA, constructFromEvents, defineScalarTag, mergeTag, parseEvents, YAMLException } from 'js-yaml';
import { formatBytes } from '../view/format';
import { MAX_INPUT_BYTES, type ManifestFile } from './files';
import { createPositionFinder } from './positions';
import { type Location, ManifestError, type Problem } from './problems';

/** One document as JSON data, and a function that finds its fields in its file. */
export type ParsedDocument = { readonly value: unknown; readonly locate: (path: FieldPath) => Location };

/** Returns the value of a secret, or undefined if the user did not supply the secret. */
type FindSecret = (name: string) => string | undefined;

/** Deeper than any valid manifest. The limit also stops an alias that refers to its own parent. */
const MAX_DEPTH = 32;

class SecretReference {
  readonly name: string;
  constructor(name: string) {
    this.name = name;
  }
}

const SCHEMA = CORE_SCHEMA.withTags(
  mergeTag,
  defineScalarTag('!secret', { resolve: (name) => new SecretReference(name), identify: () => false }),
);

/**
 * Parses multi-document YAML files, expands aliases and inserts secrets. Empty documents are left out.
 *
 * @throws AppError `INVALID_INPUT` with the first syntax error of each file and with every missing secret, or if the
 *   expanded documents are too large.
 */
export const parseManifests = (files: readonly ManifestFile[], findSecret: FindSecret): ParsedDocument[] => {
  const problems: Problem[] = [];
  let expandedSize = 0;
  const toJson = (value: unknown, path: FieldPath, locate: ParsedDocument['locate']): unknown => {
    const reject = (message: string) => problems.push({ code: 'INVALID_INPUT', message, ...locate(path) });
    // A few nested aliases can expand to gigabytes. Each value counts as at least 8 characters.
    expandedSize += 8 + String(path.at(-1)).length + (typeof value === 'string' ? value.length : 0);
    if (expandedSize > MAX_INPUT_BYTES)
      throw new AppError('INVALID_INPUT', {
        message: `the manifests expand beyond the limit of ${formatBytes(MAX_INPUT_BYTES)} when their YAML aliases are resolved`,
        hint: 'Remove nested or repeated aliases (*name). If there are none, apply the manifests in several sets.',
      });
    if (path.length > MAX_DEPTH) {
      reject('is nested too deeply');
      throw new ManifestError(problems);
    }
    if (value instanceof SecretReference) {
      const secret = findSecret(value.name);
      // CI systems set the variable of an undefined secret to an empty string.
      if (!secret) reject(describeMissingSecret(value.name));
      return toJson(secret, path, locate);
    }
    // JSON would turn `.inf` and `.nan` into null.
    if (typeof value === 'number' && !Number.isFinite(value)) reject('must be a finite number');
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map((item, index) => toJson(item, [...path, index], locate));
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, toJson(item, [...path, key], locate)]));
  };
  const documents = files.flatMap((file) => {
    try {
      return parseFile(file).map(({ value, locate }) => ({ value: toJson(value, [], locate), locate }));
    } catch (error) {
      if (!(error instanceof YAMLException)) throw error;
      problems.push(toSyntaxProblem(file, error));
      return [];
    }
  });
  if (problems.length > 0) throw new ManifestError(problems);
  return documents;
};

const parseFile = ({ name, text }: ManifestFile): ParsedDocument[] => {
  const events = parseEvents(text, {});
  const findPosition = createPositionFinder(text, events);
  return constructFromEvents(events, { source: text, schema: SCHEMA })
    .map((value, index) => ({
      value,
      locate: (path: FieldPath) => ({ file: name, ...findPosition(index, path), path }),
    }))
    .filter(({ value }) => value !== null);
};

/** Uses the reason and not the message of the error, because the message quotes lines that can contain secrets. */
const toSyntaxProblem = ({ name }: ManifestFile, { reason, mark }: YAMLException): Problem => ({
  code: 'INVALID_INPUT',
  message: `invalid YAML: ${reason}`,
  file: name,
  line: (mark?.line ?? 0) + 1,
  column: (mark?.column ?? 0) + 1,
  path: [],
});

const describeMissingSecret = (name: string): string =>
  /^\w+$/.test(name)
    ? `the secret ${name} is missing or empty. Set QUORATE_SECRET_${name}, or use --secret-file ${name}=FILE.`
    : 'the name after !secret must consist of letters, digits and underscores';
