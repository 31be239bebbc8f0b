import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import { bundleOptions } from './bundle-options.mjs';

const source = (file) => join(import.meta.dirname, 'src/cli', file);

/**
 * Bundles `quorated` into the small executable `quorated.mjs`, the program `quorated-program.js`, and the services
 * `quorated-network.js` and `quorated-host.js`.
 *
 * The first two file names are fixed, because running replicas reject an upgrade package that lacks either file.
 *
 * @param {string} directory The output directory.
 * @param {import('esbuild').BuildOptions} [more] Options that override `bundleOptions`.
 * @returns {Promise<{ executable: string, inputs: readonly string[] }>} The executable and the bundled sources.
 */
export async function bundleDaemon(directory, more = {}) {
  const options = { ...bundleOptions, ...more };
  const executable = resolve(directory, 'quorated.mjs');
  const program = resolve(directory, 'quorated-program.js');
  const [{ metafile }] = await Promise.all([
    build({ ...options, entryPoints: [source('program.ts')], outfile: program, metafile: true }),
    build({ ...options, entryPoints: [source('main.ts')], outfile: executable }),
    build({
      ...options,
      entryPoints: [source('network-service.ts')],
      outfile: resolve(directory, 'quorated-network.js'),
    }),
    build({ ...options, entryPoints: [source('host-service.ts')], outfile: resolve(directory, 'quorated-host.js') }),
  ]);
  // This file makes Node.js load the program as an ES module wherever it is installed.
  await writeFile(resolve(directory, 'package.json'), '{ "type": "module" }\n');
  return { executable, inputs: Object.keys(metafile.inputs) };
}
