// Chooses the etcd, etcdctl and etcdutl of this checkout: those on the search path if they are new enough, else a project-local copy.
// The copy comes from Debian's archive. On other systems, such as Ubuntu, it is the pinned release of the etcd project.
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, dirname, join, relative } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { etcdPrograms, inspectEtcd } from './etcd-programs.mjs';
import { ensurePinnedEtcd } from './etcd-release.mjs';
import { which } from './exec.mjs';
import { etcdBin, root, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/** The first release without the defects that the product warns of. It runs on older ones too, but tests and figures shall not be about those defects. */
const { version: minimum } = JSON.parse(readFileSync(join(root, 'packages/core/src/health/sound-etcd.json'), 'utf8'));

/** The Debian release whose etcd is sound: the next one. Its packages run on the two before it as well. */
const suite = 'forky';
const copyDir = join(toolsDir, 'etcd');
const copyBin = join(copyDir, 'usr', 'bin');

/**
 * Chooses the three programs, fetching a copy when there are no sound ones, and links them to where everything in this checkout takes them from.
 *
 * @param {{ say: (line: string) => void, pinned?: typeof ensurePinnedEtcd }} options `pinned` obtains the pinned release
 * @returns {Promise<{ bin: string, version: string }>} `bin` is the directory that holds them
 * @throws {SetupProblem} when neither is possible, saying what to install
 */
export async function ensureEtcd({ say, pinned = ensurePinnedEtcd }) {
  const { found, passedOver } = await chooseEtcd();
  if (passedOver !== undefined) say(`${passedOver}, so it is not used`);
  const etcd = found ?? (await fetchCopy({ say, pinned }));
  linkPrograms(etcd.bin);
  return etcd;
}

/**
 * Looks at what is there already: the etcd on the search path, then the project's copy.
 *
 * @param {{ searchPath?: string, copy?: string }} [options]
 * @returns {Promise<{ found?: { bin: string, version: string }, passedOver?: string }>} `passedOver` says what is wrong with the one on the search path
 */
export async function chooseEtcd({ searchPath, copy = copyBin } = {}) {
  const onPath = await findEtcdOnPath({ searchPath, minimum });
  if (onPath.found !== undefined) return onPath;
  return { found: (await inspectEtcd(copy, minimum)).found, passedOver: onPath.problem };
}

/**
 * @param {{ searchPath?: string, minimum: string }} options
 * @returns {Promise<{ found?: { bin: string, version: string }, problem?: string }>} Neither field is set if the search path has no etcd.
 */
export async function findEtcdOnPath({ searchPath = process.env.PATH ?? '', minimum: oldest }) {
  // Our own links are the choice of an earlier run, not something to choose.
  const others = searchPath.split(delimiter).filter((dir) => dir !== etcdBin);
  const file = which('etcd', others.join(delimiter));
  return file === undefined ? {} : inspectEtcd(dirname(file), oldest);
}

async function fetchCopy({ say, pinned }) {
  const fromDebian = (dir, target) => {
    say(`downloading etcd from Debian ${suite} into the project directory`);
    return unpackDebianPackages({ suite, packages: ['etcd-server', 'etcd-client'], dir, target });
  };
  const fromRelease = async (_dir, target) =>
    cpSync((await pinned({ say })).bin, join(target, 'usr', 'bin'), { recursive: true });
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

/** Unpacks beside the final place and renames, so an interrupted fetch is never mistaken for a finished one. An older copy is replaced. */
async function replaceCopy(fill) {
  mkdirSync(toolsDir, { recursive: true });
  for (const left of readdirSync(toolsDir).filter((name) => name.startsWith('fetch-')))
    rmSync(join(toolsDir, left), { recursive: true, force: true });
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

/** The copy is linked relatively, so that a checkout can be moved. Each link is replaced in one step: tests of another terminal may be starting etcd. */
function linkPrograms(bin) {
  mkdirSync(etcdBin, { recursive: true });
  for (const name of etcdPrograms) {
    const link = join(etcdBin, name);
    rmSync(`${link}.new`, { force: true });
    symlinkSync(join(bin === copyBin ? relative(etcdBin, bin) : bin, name), `${link}.new`);
    renameSync(`${link}.new`, link);
  }
}
