/**
 * Keeps the code of the running release available. A process loads most of its code on first use, which can be long
 * after an upgrade has deleted the files. It therefore opens all of them when it starts, and reads only the open files.
 */
import { fstatSync, openSync, readSync } from 'node:fs';
import { type LoadHookSync, type ResolveHookSync, registerHooks } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ProgramName } from '../main/run-options';

/** The content of `quorated.json`, which `bundle-daemon.mjs` writes. The paths are relative to that file. */
export type Manifest = {
  readonly entries: Readonly<Record<'release' | 'commands' | ProgramName, string>>;
  readonly files: readonly string[];
};
/** `descriptors` has the file descriptors by file URL. */
type OpenRelease = { readonly entries: Manifest['entries']; readonly descriptors: ReadonlyMap<string, number> };

/** The directory that contains `quorated.mjs`. All other modules are bundled into its subdirectory `lib`. */
export const RELEASE_DIR = dirname(import.meta.dirname);
/** This file differs between any two builds, because the file names in it contain hashes. */
export const MANIFEST_FILE = join(RELEASE_DIR, 'quorated.json');

let release: OpenRelease | null = null;

const toUrl = (file: string): string => pathToFileURL(join(RELEASE_DIR, file)).href;

/** Opens the files, and makes Node.js load modules from them. Only the executable calls this function. */
export const openRelease = ({ entries, files }: Manifest): void => {
  release = { entries, descriptors: new Map(files.map(toUrl).map((url) => [url, openSync(new URL(url), 'r')])) };
  registerHooks({ resolve, load });
};

/** Returns the text of a program that runs in a thread or a helper process. */
export const readProgram = async (name: ProgramName): Promise<string> => {
  const text = release && readOpenFile(toUrl(release.entries[name]));
  if (!text) throw new Error(`the release has no ${name} program`);
  return text;
};

const readOpenFile = (url: string): string | null => {
  const descriptor = release?.descriptors.get(url);
  if (descriptor === undefined) return null;
  const content = Buffer.allocUnsafe(fstatSync(descriptor).size);
  return content.toString('utf8', 0, readSync(descriptor, content, { position: 0 }));
};

/** The module hook that resolves the files of the release. Node.js itself would reject a file that was deleted. */
const resolve: ResolveHookSync = (specifier, context, next) => {
  const url = specifier.startsWith('./') ? new URL(specifier, context.parentURL).href : specifier;
  return release?.descriptors.has(url) ? { url, format: 'module', shortCircuit: true } : next(specifier, context);
};

/** The module hook that loads the files of the release. */
const load: LoadHookSync = (url, context, next) => {
  const source = readOpenFile(url);
  return source === null ? next(url, context) : { source, format: 'module', shortCircuit: true };
};
