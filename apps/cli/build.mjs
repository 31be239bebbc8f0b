// Bundles `quorate` into dist/quorate.mjs, a single file that needs only Node.js, and packs the client library.
import { chmodSync } from 'node:fs';
import { bundleOptions } from '@quorate/daemon/bundle-options';
import { build } from 'esbuild';
import { packClient } from './pack-client.mjs';

/**
 * Loads a Node.js module when the code that imports it is loaded. An ES module bundle would otherwise import all of
 * them at its start, including the HTTP and TLS stacks, whichever command runs.
 */
const lazyBuiltinsPlugin = {
  name: 'lazy-builtins',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^node:/ }, ({ path, kind }) =>
      kind === 'import-statement' ? { path, namespace: 'builtin' } : { path, external: true },
    );
    onLoad({ filter: /.*/, namespace: 'builtin' }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  },
};

const plugins = [lazyBuiltinsPlugin];
const outfile = 'dist/quorate.mjs';
await build({ ...bundleOptions, plugins, entryPoints: ['src/main.ts'], outfile, sourcemap: 'linked' });
chmodSync(outfile, 0o755);
await packClient('dist/quorate-client.tgz');
