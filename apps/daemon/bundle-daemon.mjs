/** Bundles `quorated`. "The bundle" in README.md describes the files and how they are loaded. */
import { readdirSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { basename, join, relative, resolve } from 'node:path';
import { build } from 'esbuild';
import { bundleOptions, requireBanner } from './bundle-options.mjs';

const source = (file) => join(import.meta.dirname, 'src', file);

/** The modules that the executable imports. */
const moduleSources = { commands: source('cli/program.ts'), release: source('cli/release.ts') };

/** The entry points of the daemon's threads and helper processes. */
export const programSources = {
  history: source('modules/monitoring/history/store-program.ts'),
  parser: source('main/parser-program.ts'),
  repository: source('main/repository-program.ts'),
};

/** Prefers the ES modules of a package. They allow tree shaking, and only they have named exports in a chunk. */
const mainFields = ['module', 'main'];

/** The esbuild options for the modules that the executable loads. Each `import()` starts a chunk. */
export const chunkOptions = {
  ...bundleOptions,
  mainFields,
  splitting: true,
  banner: { js: requireBanner },
  outExtension: { '.js': '.mjs' },
};

/** The esbuild options for a program of `programSources`, which is one script that runs from its text. */
export const programOptions = {
  ...bundleOptions,
  mainFields,
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  // A thread runs the text as a script, whose variables would be global. The sources are strict ES modules.
  banner: { js: '(() => {"use strict";' },
  footer: { js: '})();' },
  // Code that is compiled from a string has no module loader to resolve a dynamic import.
  supported: { 'dynamic-import': false },
};

/**
 * Returns entry points that only divide the daemon's code into more chunks. V8 needs ten times the size of a file to
 * parse it, and the allocator does not return that memory.
 */
const listChunkBoundaries = () =>
  readdirSync(source('modules'), { recursive: true })
    .filter((file) => /^[^/]+\/module\.ts$/.test(file))
    .sort()
    .map((file) => source(`modules/${file}`));

/**
 * Bundles `quorated` into the executable `quorated.mjs`, its files in `lib`, and their list `quorated.json`.
 *
 * @param {string} directory The output directory.
 * @param {import('esbuild').BuildOptions} [more] Options that override those of each build.
 * @returns {Promise<{ executable: string, metafile: import('esbuild').Metafile }>} `metafile` describes the chunks.
 */
export async function bundleDaemon(directory, more = {}) {
  const executable = resolve(directory, 'quorated.mjs');
  const outdir = resolve(directory, 'lib');
  await rm(outdir, { recursive: true, force: true });
  const absWorkingDir = join(import.meta.dirname, '../..');
  const output = { absWorkingDir, outdir, entryNames: '[name]-[hash]', metafile: true, ...more };
  const entryPoints = [...Object.values(moduleSources), ...listChunkBoundaries()];
  const builds = await Promise.all([
    build({ ...chunkOptions, ...output, entryPoints }),
    build({ ...programOptions, ...output, entryPoints: programSources }),
  ]);
  await build({ ...bundleOptions, ...more, entryPoints: [source('cli/main.ts')], outfile: executable });
  const outputs = builds.flatMap(({ metafile }) => Object.entries(metafile.outputs));
  const files = outputs.filter(([file]) => !file.endsWith('.map')).map(([file]) => `lib/${basename(file)}`);
  const findOutput = (file) =>
    `lib/${basename(outputs.find(([, { entryPoint }]) => entryPoint === relative(absWorkingDir, file))[0])}`;
  const entries = Object.entries({ ...moduleSources, ...programSources }).map(([name, file]) => [
    name,
    findOutput(file),
  ]);
  const manifest = { entries: Object.fromEntries(entries), files: files.sort() };
  await writeFile(resolve(directory, 'quorated.json'), `${JSON.stringify(manifest)}\n`);
  return { executable, metafile: builds[0].metafile };
}
