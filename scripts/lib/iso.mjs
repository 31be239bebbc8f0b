// Builds the installer image with Debian's live-build. The steps are the scripts in scripts/iso.
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { findMirrors, findSecurityMirror, unpackDebianPackages } from './apt.mjs';
import { capture, which } from './exec.mjs';
import { root, stateDir, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { installPrograms } from './system-packages.mjs';

const suite = 'trixie';
const scriptsDir = join(root, 'scripts/iso');
const baseDir = join(toolsDir, 'iso-base');
const liveBuildDir = join(baseDir, 'live-build');
const logFile = join(stateDir, 'iso-build.log');

/**
 * Checks the host and the options before anything is built.
 *
 * @param {{ url?: string, keyFile?: string }} repository Quorate's apt repository. Both fields or none must be set.
 * @returns {Promise<string | undefined>} The text of the repository's apt source, which contains the key.
 * @throws {SetupProblem}
 */
export async function prepareIso({ url, keyFile }, { log }) {
  if (process.arch !== 'x64' || process.getuid?.() !== 0 || which('apt-get') === undefined)
    throw new SetupProblem('building the installer image requires root on an x86-64 host with Debian 12 or newer');
  if (/\s/.test(stateDir)) throw new SetupProblem(`live-build does not support the space in the path ${root}`);
  if ((url === undefined) !== (keyFile === undefined))
    throw new SetupProblem('--repository-url and --repository-key must be used together');
  // live-build runs cpio and wget, but its package in Debian 12 only recommends them.
  await installPrograms({ cpio: 'cpio', gpg: 'gpg', lb: 'live-build', wget: 'wget' }, { log });
  return url === undefined ? undefined : renderAptSource(url, await readPublicKey(resolve(keyFile)));
}

/**
 * Returns a source in the deb822 format of sources.list(5), with the key embedded so that it signs only this source.
 *
 * @throws {SetupProblem} if the URL is not HTTP or HTTPS, or contains a password that the image would publish
 */
export function renderAptSource(url, armoredKey) {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (!/^https?:$/.test(parsed?.protocol ?? '') || parsed.username !== '' || parsed.password !== '')
    throw new SetupProblem('--repository-url must be an HTTP or HTTPS address without a username or password');
  const keyLines = armoredKey.trim().split('\n');
  const key = keyLines.map((line) => ` ${line === '' ? '.' : line}\n`).join('');
  return `Types: deb\nURIs: ${parsed.href}\nSuites: stable\nComponents: main\nSigned-By:\n${key}`;
}

/** Exports only the public part, so that a secret key that was passed by mistake cannot reach the image. */
async function readPublicKey(file) {
  const home = join(stateDir, 'iso-keyring');
  mkdirSync(home, { recursive: true, mode: 0o700 });
  try {
    const options = ['--batch', '--no-autostart', '--armor', '--import-options', 'import-export', '--import', file];
    const { stdout } = await capture('gpg', ['--homedir', home, ...options]);
    if (stdout.startsWith('-----BEGIN PGP PUBLIC KEY BLOCK-----') && !stdout.includes('PRIVATE KEY')) return stdout;
    throw new SetupProblem(`${file} is not an OpenPGP public key`, { detail: 'Create the file with "gpg --export".' });
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

/**
 * Builds the image. This takes about 10 GB of disk space.
 *
 * @param {{ packages: string[], aptSource?: string, workDir: string, outputPrefix: string,
 *   log: (line: string) => void }} options `packages` are the paths of Quorate's Debian packages. The results are
 *   `OUTPUT_PREFIX.iso`, and `OUTPUT_PREFIX.packages.txt` with the name and version of each package in the image.
 * @throws {SetupProblem} with the end of the log
 */
export async function buildIso({ packages, aptSource, workDir, outputPrefix, log }) {
  await ensureIsoBase({ log });
  log(`building the installer image; the log is ${logFile}`);
  const dir = join(workDir, 'iso');
  const copy = await capture('cp', ['--archive', '--reflink=auto', join(baseDir, 'build'), dir]);
  if (copy.status !== 0) throw new SetupProblem(`could not copy ${baseDir}`, { detail: copy.stderr.slice(-500) });
  const input = join(dir, 'input');
  mkdirSync(input);
  for (const file of packages) copyFileSync(file, join(input, basename(file)));
  if (aptSource !== undefined) writeFileSync(join(input, 'quorate.sources'), aptSource);
  await runScript(dir, ['assemble.sh']);
  renameSync(join(dir, 'quorate-amd64.hybrid.iso'), `${outputPrefix}.iso`);
  renameSync(join(dir, 'quorate-amd64.packages'), `${outputPrefix}.packages.txt`);
}

/** Returns the Debian packages that the package quorate-appliance depends on or recommends. */
export function listImagePackages() {
  const control = readFileSync(join(root, 'deploy/debian/quorate-appliance.control'), 'utf8');
  return [...control.matchAll(/^(?:Depends|Recommends): (.*)$/gm)]
    .flatMap(([, names]) => names.split(', '))
    .filter((name) => !name.startsWith('quorate'));
}

/** Installs Debian's packages. The result is reused only on the same day, so that an image has the latest updates. */
export async function ensureIsoBase({ log }) {
  const packages = listImagePackages();
  const inputs = [new Date().toISOString().slice(0, 10), packages, readFileSync(join(scriptsDir, 'base.sh'), 'utf8')];
  const digest = createHash('sha256').update(JSON.stringify(inputs)).digest('hex');
  const stampFile = join(baseDir, 'sha256');
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === digest) return;

  log(`installing the Debian packages of the installer image; the log is ${logFile}`);
  rmSync(baseDir, { recursive: true, force: true });
  mkdirSync(join(baseDir, 'build'), { recursive: true });
  await unpackDebianPackages({ suite, packages: ['live-build'], dir: join(baseDir, 'apt'), target: liveBuildDir });
  rmSync(join(baseDir, 'apt'), { recursive: true });
  const [mirror] = await findMirrors();
  await runScript(join(baseDir, 'build'), ['base.sh', suite, mirror, (await findSecurityMirror()) ?? '', ...packages]);
  writeFileSync(stampFile, digest);
}

/**
 * Runs a script in its own mount namespace, so that an interrupted build cannot leave /dev or /proc mounted below `cwd`.
 * The live-build of the image's release replaces the host's there, which may be too old for that release.
 */
async function runScript(cwd, [script, ...args]) {
  const wrapper = `exec > "$0" 2>&1; umask 022; export PATH=/usr/sbin:/usr/bin:/sbin:/bin
    for path in /usr/bin/lb /usr/lib/live /usr/share/live; do mount --bind "$1$path" $path; done; shift; exec sh "$@"`;
  const command = ['sh', '-ec', wrapper, logFile, liveBuildDir, join(scriptsDir, script), ...args];
  const { status, stderr } = await capture('unshare', ['--mount', ...command], { cwd });
  if (status === 0) return;
  const output = stderr || readFileSync(logFile, 'utf8');
  throw new SetupProblem(`the installer image could not be built; see ${logFile}`, {
    detail: output.trim().split('\n').slice(-8).join('\n'),
  });
}
