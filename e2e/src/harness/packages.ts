/**
 * Builds what test hosts install: the packages of this checkout, and copies of them with other version numbers.
 */
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { childEnv, repoRoot, testDir } from './paths';
import { expectSuccess, runCommand } from './run-command';

const run = async (...args: readonly string[]) =>
  expectSuccess(args.join(' '), await runCommand(args, { env: childEnv(), timeoutMs: 600_000 }));

/** Builds the packages as `npm run package` does, into a test directory. Returns that directory. */
export const buildPackages = async (log: (line: string) => void): Promise<string> => {
  log('building the packages');
  const packages = testDir('systemd-packages');
  rmSync(packages, { recursive: true, force: true });
  await run(process.execPath, path.join(repoRoot(), 'scripts/package.mjs'), '--out', packages);
  return packages;
};

type RepackOptions = {
  readonly version: string;
  readonly to: string;
  /** The directory of the etcd that the copy contains. */
  readonly etcdDir: string;
};

/** Returns the file name of the release archive in `packages` that bundles Node.js. */
const findArchiveWithNode = (packages: string): string => {
  const name = readdirSync(packages).find((file) => file.startsWith(`quorate_${QUORATE_VERSION}_linux_`));
  if (name === undefined) throw new Error(`${packages} has no release archive that bundles Node.js`);
  return name;
};

/** Repacks the release archive in `packages` with another version number and writes it to the path `to`. */
export const repackWithVersion = async (packages: string, { version, to, etcdDir }: RepackOptions): Promise<void> => {
  const dir = `${to}.unpacked`;
  mkdirSync(dir, { recursive: true });
  await run('tar', '-xzf', path.join(packages, findArchiveWithNode(packages)), '-C', dir);
  editRelease(path.join(dir, 'quorate'), (text) => replaceVersion(text, version));
  cpSync(etcdDir, path.join(dir, 'quorate/runtime/bin'), { recursive: true });
  await run('tar', '--use-compress-program=gzip -1', '-cf', to, '-C', dir, 'quorate');
  rmSync(dir, { recursive: true });
};

/** Writes the Debian packages in `packages` to the directory `to`, with another version number and the etcd in `etcdDir`. */
export const repackDebs = async (packages: string, { version, to, etcdDir }: RepackOptions): Promise<void> => {
  const dir = path.join(to, 'unpacked');
  const edit = (name: string, change: (text: string) => string): void =>
    writeFileSync(path.join(dir, name), change(readFileSync(path.join(dir, name), 'latin1')), 'latin1');
  for (const name of ['quorate', 'quorate-runtime']) {
    const deb = readdirSync(packages).find((file) => file.startsWith(`${name}_`) && file.endsWith('.deb'));
    await run('dpkg-deb', '--raw-extract', path.join(packages, deb ?? name), dir);
    edit('DEBIAN/control', (text) =>
      text
        .replace(/^Version: .*/m, `Version: ${version}`)
        .replace(/^(Quorate-Etcd-Version:) [\d.]+$/m, `$1 ${path.basename(etcdDir)}`),
    );
    if (name === 'quorate') editRelease(path.join(dir, 'usr/lib/quorate'), (text) => replaceVersion(text, version));
    else cpSync(etcdDir, path.join(dir, 'usr/lib/quorate-runtime/bin'), { recursive: true });
    await run('dpkg-deb', '-Znone', '--build', dir, path.join(to, `${name}.deb`));
    rmSync(dir, { recursive: true });
  }
};

/** Changes the version in the text of a bundled file. */
export const replaceVersion = (text: string, version: string): string =>
  text.replaceAll(`"${QUORATE_VERSION}"`, `"${version}"`);

/**
 * Turns the release in `dir` into another build, by applying `change` to the text of its programs. As in an upgrade,
 * the files of the daemon get new names, and the previous ones are deleted.
 */
export const editRelease = (dir: string, change: (text: string) => string): void => {
  const read = (file: string): string => readFileSync(path.join(dir, file), 'latin1');
  const write = (file: string, text: string): void => writeFileSync(path.join(dir, file), text, 'latin1');
  const manifest = read('quorated.json');
  const libDir = `lib-${createHash('sha256').update(manifest).digest('hex').slice(0, 8)}`;
  const { files } = JSON.parse(manifest) as { files: string[] };
  mkdirSync(path.join(dir, libDir));
  for (const file of files) write(path.join(libDir, path.basename(file)), change(read(file)));
  if (existsSync(path.join(dir, 'quorate.mjs'))) write('quorate.mjs', change(read('quorate.mjs')));
  write('quorated.json', manifest.replaceAll(/"lib[^"/]*\//g, `"${libDir}/`));
  for (const oldDir of new Set(files.map(path.dirname))) rmSync(path.join(dir, oldDir), { recursive: true });
};
