// Builds the npm package `quorate`. The field `files` of the root package.json lists its contents, so that an
// installation from Git, which npm packs itself, gets the same files as the tarball.
// Node.js 20, which must be able to load this file, has no named export `globSync`.
import fs from 'node:fs';
import { join } from 'node:path';
import { root } from './paths.mjs';
import { licensesName, renderLicenses } from './third-party/licenses.mjs';

const daemonDir = 'apps/daemon/dist';

/** These fields matter only in a checkout. Without `scripts`, npm finds nothing to run during an installation. */
const checkoutFields = ['private', 'packageManager', 'workspaces', 'scripts', 'devDependencies'];

/**
 * Writes the license texts, the only file of the package that the workspaces do not build.
 *
 * @param {Record<string, object[]>} software The result of `listProgramSoftware`.
 */
export function prepareNpmPackage(software) {
  fs.writeFileSync(join(root, licensesName), renderLicenses(Object.values(software).flat()));
}

/**
 * Writes the tarball, which is reproducible byte for byte. Call `prepareNpmPackage` first.
 *
 * @param {string} outfile
 * @param {string} dir A scratch directory.
 */
export async function packNpmPackage(outfile, dir) {
  // The import is dynamic because a fresh clone has this package only after setup.
  const { create } = await import('tar');
  const manifest = readJson('package.json');
  // npm includes these two without an entry in `files`.
  const files = listFiles(['LICENSE', 'README.md', ...manifest.files]);
  for (const file of files) fs.cpSync(join(root, file), join(dir, file));
  for (const field of checkoutFields) delete manifest[field];
  fs.writeFileSync(join(dir, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  // The mode would otherwise depend on the umask.
  const filter = (_path, stat) => {
    stat.mode = (stat.mode & ~0o777) | (stat.mode & 0o100 ? 0o755 : 0o644);
    return true;
  };
  const options = { file: outfile, cwd: dir, prefix: 'package', gzip: true, portable: true, noMtime: true, filter };
  await create(options, ['package.json', ...files]);
}

function listFiles(patterns) {
  const expand = (list) => fs.globSync(list, { cwd: root });
  const excluded = new Set(expand(patterns.filter((it) => it.startsWith('!')).map((it) => it.slice(1))));
  // The daemon's directory can also contain files of other builds, because the build cache only adds files to it.
  const current = new Set(readJson(`${daemonDir}/quorated.json`).files.map((file) => `${daemonDir}/${file}`));
  const isStale = (file) => file.startsWith(`${daemonDir}/lib/`) && !current.has(file);
  return expand(patterns.filter((it) => !it.startsWith('!')))
    .filter((file) => !excluded.has(file) && !isStale(file) && fs.statSync(join(root, file)).isFile())
    .sort();
}

function readJson(file) {
  return JSON.parse(fs.readFileSync(join(root, file), 'utf8'));
}
