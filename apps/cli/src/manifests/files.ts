// Reads the files, directories and standard input that `--filename` names, and the files that hold secrets.

import { readdir, stat } from 'node:fs/promises';
import path from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { MAX_MANIFEST_TEXT_BYTES, type ManifestFile } from '@quorate/core/manifests/parse';
import { formatBytes } from '@quorate/core/text/format';
import { readUserText, toUnreadableError } from '@quorate/kit/user-file';
import type { Session } from '../session';

const MAX_SECRET_BYTES = 2 ** 20;
const STANDARD_INPUT = '-';
const SECRET_VARIABLE_PREFIX = 'QUORATE_SECRET_';

/**
 * Reads manifest files in the given order, each file once. A directory stands for its YAML files, including those in
 * subdirectories, and "-" stands for standard input.
 *
 * @throws AppError `INVALID_INPUT` if a file is unreadable, a directory has no YAML file, or the input is too large.
 */
export const readManifestFiles = async ({ terminal }: Session, paths: readonly string[]): Promise<ManifestFile[]> => {
  const names = (await Promise.all(paths.map(expandPath))).flat();
  const files: ManifestFile[] = [];
  let totalBytes = 0;
  for (const name of new Map(names.map((name) => [path.resolve(name), name])).values()) {
    const file =
      name === STANDARD_INPUT
        ? { name: '<stdin>', text: await terminal.readInput(MAX_MANIFEST_TEXT_BYTES) }
        : { name, text: await readUserText(name, { maxBytes: MAX_MANIFEST_TEXT_BYTES }) };
    totalBytes += Buffer.byteLength(file.text);
    if (totalBytes > MAX_MANIFEST_TEXT_BYTES) throw createTooLargeError(MAX_MANIFEST_TEXT_BYTES);
    files.push(file);
  }
  return files;
};

/** Creates the error for manifests that exceed a size limit. */
export const createTooLargeError = (maxBytes: number): AppError =>
  new AppError('INVALID_INPUT', {
    message: `the manifests exceed the limit of ${formatBytes(maxBytes)}`,
    hint: 'Split the manifests into several sets, and apply each set separately.',
  });

/**
 * Returns the values for `!secret NAME` by name. Only variables with the prefix `QUORATE_SECRET_` and the files that
 * the user names are available, so a manifest from another author cannot read other credentials.
 *
 * @param assignments - The values of `--secret-file`, each `NAME=FILE`. A file's final newline is removed.
 * @throws AppError `INVALID_INPUT` if an assignment is malformed or its file is unreadable.
 */
export const readSecrets = async ({ env }: Session, assignments: readonly string[]): Promise<Map<string, string>> => {
  const secrets = new Map<string, string>();
  for (const [variable, value = ''] of Object.entries(env))
    if (variable.startsWith(SECRET_VARIABLE_PREFIX)) secrets.set(variable.slice(SECRET_VARIABLE_PREFIX.length), value);
  // The errors omit the path, because a user may have typed the secret itself in its place.
  for (const assignment of assignments) {
    const [, name, file] = /^(\w+)=(.+)$/s.exec(assignment) ?? [];
    if (name === undefined || file === undefined)
      throw new AppError('INVALID_INPUT', { message: '--secret-file must have the form NAME=FILE' });
    const text = await readUserText(file, { source: `the file of the secret ${name}`, maxBytes: MAX_SECRET_BYTES });
    secrets.set(name, text.replace(/\n$/, ''));
  }
  return secrets;
};

const expandPath = async (name: string): Promise<string[]> => {
  if (name === STANDARD_INPUT || !(await stat(name).catch(rejectUnreadable(name))).isDirectory()) return [name];
  const files = await listYamlFiles(name);
  if (files.length > 0) return files.sort();
  throw new AppError('INVALID_INPUT', { message: `the directory ${name} contains no .yaml or .yml file` });
};

/** Skips hidden entries, such as `.github`, and does not follow symbolic links to directories. */
const listYamlFiles = async (directory: string): Promise<string[]> => {
  const files: string[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true }).catch(rejectUnreadable(directory))) {
    if (entry.name.startsWith('.')) continue;
    const name = path.join(directory, entry.name);
    if (entry.isDirectory()) files.push(...(await listYamlFiles(name)));
    else if (/\.ya?ml$/.test(name)) files.push(name);
  }
  return files;
};

const rejectUnreadable =
  (path: string) =>
  (error: NodeJS.ErrnoException): never => {
    throw toUnreadableError(path, error);
  };
