/**
 * `import { program } from './x.ts?program'` gives that file, with all that it imports, as the text of one small program: for what the daemon starts beside itself,
 * and what must not cost the memory of a whole daemon.
 */
import { resolve } from 'node:path';
import { build } from 'esbuild';

const MARK = /\?program$/;

const moduleOf = async (id) => {
  const options = { bundle: true, platform: 'node', target: 'node20', format: 'esm', minify: true, write: false };
  const { outputFiles } = await build({ ...options, entryPoints: [id.replace(MARK, '')] });
  return `export const program = ${JSON.stringify(outputFiles[0].text)};`;
};

export const smallProgramsForEsbuild = {
  name: 'small-programs',
  setup(bundling) {
    bundling.onResolve({ filter: MARK }, ({ path, resolveDir }) => ({
      path: resolve(resolveDir, path),
      namespace: 'small-program',
    }));
    bundling.onLoad({ filter: /.*/, namespace: 'small-program' }, async ({ path }) => ({
      contents: await moduleOf(path),
      loader: 'js',
    }));
  },
};

export const smallProgramsForVite = {
  name: 'small-programs',
  enforce: 'pre',
  load: (id) => (MARK.test(id) ? moduleOf(id) : undefined),
};
