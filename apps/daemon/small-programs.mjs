/**
 * Bundler plugins for imports of the form `import { program } from './x.ts?program'`. The import yields the source text
 * of a standalone bundle of that file. The daemon uses it for helper processes, which must not need as much memory as a
 * full daemon.
 */
import { resolve } from 'node:path';
import { build } from 'esbuild';

const PROGRAM_SUFFIX = /\?program$/;

const bundleAsModule = async (id) => {
  const options = { bundle: true, platform: 'node', target: 'node20', format: 'esm', minify: true, write: false };
  const { outputFiles } = await build({ ...options, entryPoints: [id.replace(PROGRAM_SUFFIX, '')] });
  return `export const program = ${JSON.stringify(outputFiles[0].text)};`;
};

/** The plugin for esbuild, which builds the executables. */
export const smallProgramsForEsbuild = {
  name: 'small-programs',
  setup(builder) {
    builder.onResolve({ filter: PROGRAM_SUFFIX }, ({ path, resolveDir }) => ({
      path: resolve(resolveDir, path),
      namespace: 'small-program',
    }));
    builder.onLoad({ filter: /.*/, namespace: 'small-program' }, async ({ path }) => ({
      contents: await bundleAsModule(path),
      loader: 'js',
    }));
  },
};

/** The plugin for Vite, which runs the tests. */
export const smallProgramsForVite = {
  name: 'small-programs',
  enforce: 'pre',
  // Vitest's module cache would not notice a change to a file that the program imports.
  configureVitest: (context) =>
    context.experimental_defineCacheKeyGenerator(({ id }) => (PROGRAM_SUFFIX.test(id) ? false : undefined)),
  load: (id) => (PROGRAM_SUFFIX.test(id) ? bundleAsModule(id) : undefined),
};
