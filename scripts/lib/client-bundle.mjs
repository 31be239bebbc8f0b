import { join } from 'node:path';
import { root } from './paths.mjs';

/**
 * Bundles the code of the npm package `quorate-client` into one ES module. The package and the job benchmark both
 * use this bundle.
 *
 * @param {string} outfile
 * @returns {Promise<import('esbuild').Metafile>} The bundled files, relative to the repository.
 */
export async function bundleClient(outfile) {
  // The import is dynamic because a fresh clone has esbuild only after setup.
  const { build } = await import('esbuild');
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [join(root, 'packages/client/src/package-entry.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    target: 'node26',
    format: 'esm',
    // `ws` is CommonJS, and requires only modules of Node.js once its native add-ons are disabled. Unlike
    // `createRequire`, this needs no `import.meta`, so an application can bundle the library in any format.
    banner: { js: 'const require = process.getBuiltinModule;' },
    define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
    legalComments: 'none',
    logLevel: 'error',
    metafile: true,
  });
  return metafile;
}
