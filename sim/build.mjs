// Bundles the simulator, its scenarios and the product's unchanged sources into one program.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { applyMutation, mutations } from '../scripts/lib/mutations.mjs';
import { root } from '../scripts/lib/paths.mjs';

const sourceDir = join(import.meta.dirname, 'src');
/** Code that no simulation loads: the programs of threads, and the clients for object stores and email. */
const unusedCode = /\?program$|^(@aws-sdk\/|nodemailer$)/;

/**
 * Builds the simulator in a directory of its own, which the caller must remove.
 *
 * @param {string} [mutation] The name of a deliberate bug in `scripts/lib/mutations.mjs`.
 * @returns {Promise<string>} The path of the program.
 */
export async function buildSimulator(mutation) {
  const outfile = join(root, '.quorate', 'sim', String(process.pid), 'simulator.mjs');
  const scenarios = readdirSync(sourceDir, { recursive: true }).filter((file) => file.endsWith('.sim.ts'));
  const imports = ['node/install.ts', ...scenarios.sort(), 'main.ts'].map((file) => `import './${file}';`);
  const plugin = {
    name: 'simulator',
    setup(builder) {
      builder.onResolve({ filter: unusedCode }, ({ path }) => ({ path, external: true }));
      if (!mutation) return;
      builder.onLoad({ filter: new RegExp(`${mutations[mutation]?.file ?? ''}$`) }, ({ path }) => ({
        contents: applyMutation(mutation, path, readFileSync(path, 'utf8')),
        loader: 'ts',
      }));
    },
  };
  await build({
    stdin: { contents: imports.join('\n'), resolveDir: sourceDir },
    outfile,
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    banner: {
      js: "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);",
    },
    plugins: [plugin],
    logLevel: 'error',
  });
  return outfile;
}
