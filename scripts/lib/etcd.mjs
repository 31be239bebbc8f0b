// Chooses the etcd, etcdctl and etcdutl of this checkout: the release that the packages ship if it is already present,
// then those on the search path if they are new enough, or else a project-local copy. The copy comes from Debian's
// archive. On other systems, such as Ubuntu, it is the pinned release of the etcd project. The lab prefers that
// release on every system, because Debian has only etcd 3.5.
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, dirname, join, relative } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { etcdPrograms, inspectEtcd, isOlder } from './etcd-programs.mjs';
import { ensurePinnedEtcd, pinnedEtcd } from './etcd-release.mjs';
import { which } from './exec.mjs';
import { ensureGo } from './opentofu.mjs';
import { etcdBin, etcdVersionsDir, root, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/**
 * The oldest etcd release without the known bugs that Quorate warns about. Quorate also runs on older releases, but
 * those bugs should not affect tests and benchmarks.
 */
const { version: minimum } = JSON.parse(
  readFileSync(join(root, 'packages/core/src/cluster/recommended-etcd.json'), 'utf8'),
);

/** Standbys need etcd 3.6, because etcd 3.5 allows only one learner. */
export const wantedEtcd = '3.6.0';

/** The next Debian release, whose etcd is new enough. Its packages also run on the two previous releases. */
const suite = 'forky';
const copyDir = join(toolsDir, 'etcd');
const copyBin = join(copyDir, 'usr', 'bin');
const shippedBin = join(etcdVersionsDir, pinnedEtcd.version);

/**
 * Chooses the etcd executables, downloads them if none are new enough, and links them into `etcdBin`.
 *
 * @param {{ log: (line: string) => void, pinned?: typeof ensurePinnedEtcd }} options `pinned` obtains the pinned
 *   release.
 * @returns {Promise<{ bin: string, version: string }>} `bin` is the directory that contains the executables.
 * @throws {SetupProblem} with installation advice, if no suitable etcd is available
 */
export async function ensureEtcd({ log, pinned = ensurePinnedEtcd }) {
  const { found, rejectionReason } = await chooseEtcd();
  if (rejectionReason !== undefined) log(`${rejectionReason}, so it is not used`);
  const etcd = found ?? (await fetchCopy({ log, pinned }));
  linkPrograms(etcd.bin);
  return etcd;
}

/**
 * Like `ensureEtcd`, but first obtains the release that the packages ship, unless etcd 3.6 or newer is present. It
 * accepts etcd 3.5 only if that release can be neither downloaded nor built.
 *
 * @param {{ log: (line: string) => void, choose?: typeof chooseEtcd, pinned?: typeof ensurePinnedEtcd, ensure?: typeof
 *   ensureEtcd }} options
 */
export async function ensureLabEtcd({ log, choose = chooseEtcd, pinned = ensurePinnedEtcd, ensure = ensureEtcd }) {
  const { found } = await choose();
  try {
    if (found === undefined || isOlder(found.version, wantedEtcd)) await pinned({ log, provideGo: ensureGo });
  } catch (error) {
    if (!(error instanceof SetupProblem)) throw error;
    const etcd = await ensure({ log, pinned: () => Promise.reject(error) });
    log(`continuing with etcd ${etcd.version}, which supports no standbys`);
    return etcd;
  }
  return ensure({ log });
}

/**
 * Looks for the shipped etcd, then on the search path, and then in the project's copy. Downloads nothing.
 *
 * @param {{ searchPath?: string, copy?: string, shipped?: string }} [options]
 * @returns {Promise<{ found?: { bin: string, version: string }, rejectionReason?: string }>} `rejectionReason` explains
 *   why the etcd on the search path is not used.
 */
export async function chooseEtcd({ searchPath, copy = copyBin, shipped = shippedBin } = {}) {
  const { found } = await inspectEtcd(shipped, minimum);
  if (found !== undefined) return { found };
  const onPath = await findEtcdOnPath({ searchPath, minimum });
  if (onPath.found !== undefined) return onPath;
  return { found: (await inspectEtcd(copy, minimum)).found, rejectionReason: onPath.problem };
}

/**
 * Finds etcd on the search path and checks its version.
 *
 * @param {{ searchPath?: string, minimum: string }} options
 * @returns {Promise<{ found?: { bin: string, version: string }, problem?: string }>} Neither field is set if the search
 *   path has no etcd.
 */
export async function findEtcdOnPath({ searchPath = process.env.PATH ?? '', minimum: oldest }) {
  // Skip the project's own links, which only reflect the choice of an earlier run.
  const others = searchPath.split(delimiter).filter((dir) => dir !== etcdBin);
  const file = which('etcd', others.join(delimiter));
  return file === undefined ? {} : inspectEtcd(dirname(file), oldest);
}

async function fetchCopy({ log, pinned }) {
  const fromDebian = (dir, target) => {
    log(`downloading etcd from Debian ${suite} into the project directory`);
    // The index of Debian testing expires after a week, and a caching mirror can be older.
    return unpackDebianPackages({ suite, packages: ['etcd-server', 'etcd-client'], dir, target, mayBeExpired: true });
  };
  const fromRelease = async (_dir, target) =>
    cpSync((await pinned({ log })).bin, join(target, 'usr', 'bin'), { recursive: true });
  const failures = [];
  for (const fill of [fromDebian, fromRelease]) {
    try {
      return await replaceCopy(fill);
    } catch (error) {
      if (!(error instanceof SetupProblem)) throw error;
      failures.push(`${error.message}\n${error.detail}`.trim());
    }
  }
  throw new SetupProblem(`etcd ${minimum} or newer is required and could not be downloaded`, {
    detail: [...failures, installAdvice].join('\n'),
  });
}

const installAdvice = [
  `Alternatively, install etcd ${minimum} or newer so that ${etcdPrograms.join(', ')} are on the PATH:`,
  '  Fedora, Arch         install the etcd package',
  '  macOS                brew install etcd',
  '  other systems        unpack an official etcd release archive into a directory on the PATH',
].join('\n');

/**
 * Replaces the project's copy of etcd. `fill` unpacks into a temporary directory that is then renamed, so an
 * interrupted download is never mistaken for a complete one.
 */
async function replaceCopy(fill) {
  mkdirSync(toolsDir, { recursive: true });
  for (const leftover of readdirSync(toolsDir).filter((name) => name.startsWith('fetch-')))
    rmSync(join(toolsDir, leftover), { recursive: true, force: true });
  const dir = mkdtempSync(join(toolsDir, 'fetch-'));
  try {
    const target = join(dir, 'root');
    mkdirSync(target);
    await fill(dir, target);
    const { found, problem } = await inspectEtcd(join(target, 'usr', 'bin'), minimum);
    if (found === undefined) throw new SetupProblem(`the downloaded etcd does not work on this host: ${problem}`);
    rmSync(copyDir, { recursive: true, force: true });
    renameSync(target, copyDir);
    return { ...found, bin: copyBin };
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/**
 * Links the executables into `etcdBin`. Links to the project's copy are relative, so that the checkout can be moved.
 * Each link is replaced atomically, because tests in another terminal may be starting etcd.
 */
function linkPrograms(bin) {
  mkdirSync(etcdBin, { recursive: true });
  for (const name of etcdPrograms) {
    const link = join(etcdBin, name);
    rmSync(`${link}.new`, { force: true });
    symlinkSync(join(bin.startsWith(toolsDir) ? relative(etcdBin, bin) : bin, name), `${link}.new`);
    renameSync(`${link}.new`, link);
  }
}
