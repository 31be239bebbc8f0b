/**
 * Bundler plugins for imports of the form `import { program } from './x.ts?program'`. The import yields the source text
 * of a standalone CommonJS bundle of that file. The daemon uses it for its threads and the parser processes,
 * which must not load the whole daemon, and must run the daemon's version even after an upgrade has replaced its files.
 */
import { resolve } from 'node:path';
import { build } from 'esbuild';

const PROGRAM_SUFFIX = /\?program$/;

const bundleAsModule = async (id, options) => {
  const { outputFiles } = await build({
    ...options,
    format: 'cjs',
    // An embedded program has no source map, so its stack traces need the names of its functions.
    minify: false,
    minifySyntax: true,
    minifyWhitespace: true,
    // A thread runs the text as a script, whose variables would be global. The sources are strict ES modules.
    banner: { js: '(() => {"use strict";' },
    footer: { js: '})();' },
    // Code that is compiled from a string has no module loader to resolve a dynamic import.
    supported: { 'dynamic-import': false },
    write: false,
    entryPoints: [id.replace(PROGRAM_SUFFIX, '')],
  });
  return `export const program = ${JSON.stringify(outputFiles[0].text)};`;
};

/** Returns the plugin for esbuild, which builds the executables. `options` are esbuild's options for the programs. */
export const smallProgramsForEsbuild = (options) => ({
  name: 'small-programs',
  setup(builder) {
    builder.onResolve({ filter: PROGRAM_SUFFIX }, ({ path, resolveDir }) => ({
      path: resolve(resolveDir, path),
      namespace: 'small-program',
    }));
    builder.onLoad({ filter: /.*/, namespace: 'small-program' }, async ({ path }) => ({
      contents: await bundleAsModule(path, options),
      loader: 'js',
    }));
  },
});

/** Returns the plugin for Vite, which runs the tests. */
export const smallProgramsForVite = (options) => ({
  name: 'small-programs',
  enforce: 'pre',
  // Vitest's module cache would not notice a change to a file that the program imports.
  configureVitest: (context) =>
    context.experimental_defineCacheKeyGenerator(({ id }) => (PROGRAM_SUFFIX.test(id) ? false : undefined)),
  load: (id) => (PROGRAM_SUFFIX.test(id) ? bundleAsModule(id, options) : undefined),
});
