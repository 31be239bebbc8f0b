// Downloads Debian packages without root and without changing the host's apt state, by using a private source list,
// package lists and cache. It uses the host's mirror and verifies signatures with the Debian archive keyring.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { capture, which } from './exec.mjs';
import { SetupProblem } from './problem.mjs';

const keyringDir = '/usr/share/keyrings';

/**
 * Downloads packages of a Debian suite into `dir` and unpacks them into `target`.
 *
 * @param {{ suite: string, packages: string[], dir: string, target: string, withDependencies?: boolean,
 *   mayBeExpired?: boolean }} options `dir` is a scratch directory. `mayBeExpired` accepts a signed index after its
 *   Valid-Until date, for a caller that checks the version itself.
 * @throws {SetupProblem} if a tool, the keyring or a mirror is missing, or if the download fails
 */
export async function unpackDebianPackages({ suite, packages, dir, target, withDependencies, mayBeExpired }) {
  for (const tool of ['apt-get', 'dpkg-deb']) {
    if (which(tool) === undefined) throw new SetupProblem(`${tool} was not found on this system`);
  }
  const keyring = findKeyring();
  const mirrors = await findMirrors();
  let lastError = '';
  for (const mirror of mirrors) {
    const config = writePrivateState({ dir, mirror, suite, keyring });
    const options = ['APT::Update::Error-Mode=any', ...(mayBeExpired ? ['Acquire::Check-Valid-Until=false'] : [])];
    const update = await capture('apt-get', ['-c', config, '-q', 'update', ...options.flatMap((it) => ['-o', it])], {
      cwd: dir,
    });
    if (update.status !== 0) {
      lastError = `${tail(update.stderr || update.stdout)}${keyringAdvice(update.stderr)}`;
      continue;
    }
    const debs = join(dir, 'debs');
    mkdirSync(debs, { recursive: true });
    const names = withDependencies ? await addDependencies(config, packages) : packages;
    const download = await capture('apt-get', ['-c', config, '-q', 'download', ...names], { cwd: debs });
    if (download.status !== 0) {
      lastError = tail(download.stderr || download.stdout);
      continue;
    }
    await unpackAll(debs, target);
    return;
  }
  throw new SetupProblem(
    `apt failed to download ${packages.join(' and ')} (suite ${suite}) from the configured mirror`,
    { detail: lastError },
  );
}

/** Returns the packages with everything that they need. In the private apt state, no package is installed. */
async function addDependencies(config, packages) {
  const args = ['-c', config, '--simulate', '--no-install-recommends', 'install', ...packages];
  const { stdout } = await capture('apt-get', args);
  return [...new Set([...packages, ...[...stdout.matchAll(/^Inst (\S+)/gm)].map(([, name]) => name)])];
}

/** Returns the complete archive keyring, because an unreleased suite is signed with the keys of earlier releases. */
function findKeyring() {
  const found = ['debian-archive-keyring.pgp', 'debian-archive-keyring.gpg']
    .map((name) => join(keyringDir, name))
    .find(existsSync);
  if (found !== undefined) return found;
  throw new SetupProblem('cannot verify packages because the Debian archive keyring is not installed', {
    detail: 'Run "apt-get install debian-archive-keyring" as root.',
  });
}

/**
 * Returns the base URLs of the host's apt mirrors, starting with the mirror of the host's own release. `--print-uris`
 * downloads nothing, and works even without package lists, which most containers lack.
 */
export async function findMirrors() {
  const listed = await capture('apt-get', ['update', '--print-uris']);
  const mirrors = parseMirrors(listed.stdout, hostCodename());
  if (mirrors.length === 0)
    throw new SetupProblem('no Debian mirror is configured in apt', { detail: tail(listed.stderr) });
  return mirrors;
}

/** Returns the base URL of the host's mirror for security updates, or undefined if it has none. */
export async function findSecurityMirror() {
  const { stdout } = await capture('apt-get', ['update', '--print-uris']);
  return /^'([^']+\/)dists\/[a-z]+-security\/InRelease'/m.exec(stdout)?.[1];
}

/**
 * Extracts the mirrors from apt's output.
 *
 * @param {string} text The output of `apt-get update --print-uris`.
 * @param {string | undefined} codename The codename of the host's release.
 * @returns {string[]} The base URLs, without mirrors that serve only updates.
 */
export function parseMirrors(text, codename) {
  const found = [...text.matchAll(/^'([^']+\/)dists\/([^']+)\/InRelease'/gm)].map(([, uri, suite]) => ({ uri, suite }));
  const hostMirrors = found.filter(({ suite }) => suite === codename);
  const otherMirrors = found.filter(({ uri, suite }) => !/security|updates|backports/.test(`${suite} ${uri}`));
  return [...new Set([...hostMirrors, ...otherMirrors].map(({ uri }) => uri))];
}

/** Returns the codename of the host's release, such as "bookworm", or undefined if it is unknown. */
export function hostCodename() {
  return /^VERSION_CODENAME=(\S+)$/m.exec(readOsRelease())?.[1];
}

function readOsRelease() {
  try {
    return readFileSync('/etc/os-release', 'utf8');
  } catch {
    return '';
  }
}

/**
 * Writes a source list and an apt configuration that keep every read and write inside `dir`. Returns the
 * configuration's path.
 */
export function writePrivateState({ dir, mirror, suite, keyring }) {
  for (const name of ['state/lists/partial', 'cache/archives/partial', 'log'])
    mkdirSync(join(dir, name), { recursive: true });
  writeFileSync(join(dir, 'state/status'), '');
  writeFileSync(join(dir, 'sources.list'), `deb [signed-by=${keyring}] ${mirror} ${suite} main\n`);
  const lines = [
    // Disable the host's update hooks, which maintain the host's own state. Proxy and credential settings still apply.
    '#clear APT::Update;',
    `Dir::Etc::SourceList "${dir}/sources.list";`,
    'Dir::Etc::SourceParts "/dev/null";',
    'Dir::Etc::Preferences "/dev/null";',
    'Dir::Etc::PreferencesParts "/dev/null";',
    `Dir::State "${dir}/state";`,
    `Dir::State::Lists "${dir}/state/lists";`,
    `Dir::State::Status "${dir}/state/status";`,
    `Dir::Cache "${dir}/cache";`,
    `Dir::Cache::Archives "${dir}/cache/archives";`,
    `Dir::Log "${dir}/log";`,
    'APT::Default-Release "";',
    // apt's unprivileged download user may be unable to access a private project directory.
    'APT::Sandbox::User "root";',
    'APT::Get::AllowUnauthenticated "false";',
    'Acquire::AllowInsecureRepositories "false";',
    'Acquire::Languages "none";',
    'Acquire::GzipIndexes "true";',
    'Acquire::Retries "3";',
    ...[
      'DEP-11',
      'DEP-11-icons',
      'DEP-11-icons-small',
      'DEP-11-icons-large',
      'DEP-11-icons-hidpi',
      'DEP-11-icons-large-hidpi',
    ].map((name) => `Acquire::IndexTargets::deb::${name}::DefaultEnabled "false";`),
  ];
  const file = join(dir, 'apt.conf');
  writeFileSync(file, `${lines.join('\n')}\n`);
  return file;
}

async function unpackAll(debs, target) {
  for (const name of readdirSync(debs).filter((file) => file.endsWith('.deb'))) {
    const unpacked = await capture('dpkg-deb', ['-x', join(debs, name), target]);
    if (unpacked.status !== 0) throw new SetupProblem(`could not unpack ${name}`, { detail: tail(unpacked.stderr) });
  }
}

/** Returns advice if apt's signature check (gpgv, or sqv in newer versions) failed because of an unknown key. */
function keyringAdvice(stderr) {
  if (!/NO_PUBKEY|Missing key/.test(stderr)) return '';
  return '\nThe Debian archive keyring on this host is outdated. Run "apt-get update && apt-get install debian-archive-keyring" as root.';
}

function tail(text) {
  return text.trim().split('\n').slice(-4).join('\n');
}
