// Builds the npm package `quorate-client`, which replicas offer for download next to the CLI.
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { bundleOptions } from '@quorate/daemon/bundle-options';
import { build } from 'esbuild';
import { create } from 'tar';
import { bundleClient } from '../../scripts/lib/client-bundle.mjs';
import { root } from '../../scripts/lib/paths.mjs';
import { licensesName, renderLicenses } from '../../scripts/lib/third-party/licenses.mjs';
import { listBundledPackages } from '../../scripts/lib/third-party/npm-packages.mjs';

/** The files that are copied into the package. */
const COPIED_FILES = { 'README.md': 'deploy/client/README.md', LICENSE: 'LICENSE' };

/**
 * Writes the package with the client library and its types. It has no dependencies, and is reproducible byte for byte.
 *
 * @param {string} outfile The path of the gzip-compressed tar file.
 */
export async function packClient(outfile) {
  const workDir = mkdtempSync(join(tmpdir(), 'quorate-client-'));
  const dir = join(workDir, 'package');
  try {
    mkdirSync(dir);
    const metafile = await bundleClient(join(dir, 'index.js'));
    writeFileSync(join(dir, licensesName), renderLicenses(listBundledPackages(metafile)));
    writeFileSync(join(dir, 'index.d.ts'), await renderTypes(workDir));
    writeFileSync(join(dir, 'package.json'), `${JSON.stringify(describePackage(), null, 2)}\n`);
    for (const [name, source] of Object.entries(COPIED_FILES)) copyFileSync(join(root, source), join(dir, name));
    const files = ['package.json', 'index.js', 'index.d.ts', licensesName, ...Object.keys(COPIED_FILES)];
    // The mode would otherwise depend on the umask.
    const filter = (_path, stat) => {
      stat.mode = (stat.mode & ~0o777) | 0o644;
      return true;
    };
    await create(
      { file: outfile, cwd: dir, prefix: 'package', gzip: true, portable: true, noMtime: true, filter },
      files,
    );
  } finally {
    rmSync(workDir, { recursive: true, force: true });
  }
}

async function renderTypes(workDir) {
  const renderer = join(workDir, 'client-types.mjs');
  const entryPoints = [join(root, 'apps/daemon/src/api/rest/client-types.ts')];
  await build({ ...bundleOptions, entryPoints, outfile: renderer });
  const { renderClientTypes } = await import(pathToFileURL(renderer).href);
  const published = readFileSync(join(root, 'packages/client/src/published.ts'), 'utf8');
  return `${published.replace(/^\/\*\*.*?\*\/\n+/s, '')}\n${renderClientTypes()}`;
}

function describePackage() {
  const { version } = JSON.parse(readFileSync(join(import.meta.dirname, 'package.json'), 'utf8'));
  return {
    name: 'quorate-client',
    version,
    description: 'TypeScript client for the Quorate API',
    license: 'Apache-2.0',
    type: 'module',
    types: './index.d.ts',
    exports: { '.': { types: './index.d.ts', default: './index.js' } },
    sideEffects: false,
    engines: { node: '>=26' },
  };
}
