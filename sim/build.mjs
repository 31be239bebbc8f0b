// Bundles the simulator, its scenarios and the product's unchanged sources into one program.
import { existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { applyMutation, mutations } from '../scripts/lib/mutations.mjs';
import { root } from '../scripts/lib/paths.mjs';

const sourceDir = join(import.meta.dirname, 'src');
/** Code that no simulation loads: the clients for object stores and email. */
const unusedCode = /^(@aws-sdk\/|nodemailer$)/;

/**
 * Builds the simulator in a directory of its own, which the caller must remove.
 *
 * @param {string} [mutation] The name of a deliberate bug in `scripts/lib/mutations.mjs`.
 * @returns {Promise<string>} The path of the program.
 */
export async function buildSimulator(mutation) {
  const outfile = join(root, '.quorate', 'sim', String(process.pid), 'simulator.mjs');
  const scenarios = readdirSync(sourceDir, { recursive: true }).filter((file) => file.endsWith('.sim.ts'));
  await bundle([...scenarios.sort(), 'main.ts'], outfile, mutation);
  return outfile;
}

/**
 * Builds the program that serves clusters to page and CLI tests, unless none of its sources has changed. The workers of
 * a test run share the program, because a build takes longer than most test files.
 *
 * @returns {Promise<string>} The path of the program.
 */
export async function buildServedSimulator() {
  const program = join(root, '.quorate', 'served-sim', 'simulator.mjs');
  const listFile = `${program}.sources`;
  const changedAt = (file) => statSync(file, { throwIfNoEntry: false })?.ctimeMs ?? Number.POSITIVE_INFINITY;
  if (existsSync(program) && existsSync(listFile)) {
    const { startedAtMs, sources } = JSON.parse(readFileSync(listFile, 'utf8'));
    if (sources.every((file) => changedAt(file) < startedAtMs)) return program;
  }
  // Another worker may be building or loading the program, so both files are replaced atomically.
  const temporary = `${program}.${process.pid}`;
  const startedAtMs = Date.now();
  const { inputs } = await bundle(['served/main.ts'], temporary);
  const sources = [import.meta.filename, ...Object.keys(inputs).map((file) => join(root, file))].filter(existsSync);
  renameSync(temporary, program);
  writeFileSync(temporary, JSON.stringify({ startedAtMs, sources }));
  renameSync(temporary, listFile);
  return program;
}

/** Bundles a program that replaces the modules of Node.js and then loads files of `src`. Returns esbuild's metafile. */
async function bundle(files, outfile, mutation) {
  const imports = ['node/install.ts', ...files].map((file) => `import './${file}';`);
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
  const { metafile } = await build({
    absWorkingDir: root,
    metafile: true,
    stdin: { contents: imports.join('\n'), resolveDir: sourceDir },
    outfile,
    bundle: true,
    platform: 'node',
    target: 'node26',
    format: 'esm',
    banner: {
      js: "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);",
    },
    loader: { '.service': 'text' },
    plugins: [plugin],
    logLevel: 'error',
  });
  return metafile;
}
