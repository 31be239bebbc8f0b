// Provides restic, which nodes need for VM backups, by unpacking Debian's packages. It does not need root.
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { which } from './exec.mjs';
import { etcdBin, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/** The Debian suite of each version that the repository writer is tested with. */
const suites = { 0.14: 'bookworm', 0.18: 'trixie' };

/**
 * Links restic into `.quorate/tools/bin`, which tests and the lab search first, unless restic is on the PATH.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if restic is missing and cannot be downloaded
 */
export async function ensureRestic({ log }) {
  const link = join(etcdBin, 'restic');
  if (which('restic') !== undefined || existsSync(link)) return;
  const program = await unpackVersion('0.14', log).catch((error) => {
    throw new SetupProblem(`restic was not found, and ${error.message}`, { detail: 'Install restic 0.14 or newer.' });
  });
  mkdirSync(etcdBin, { recursive: true });
  rmSync(link, { force: true });
  symlinkSync(relative(etcdBin, program), link);
}

/**
 * Creates `.quorate/tools/restic-VERSION/restic` for every tested version.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if a download fails
 */
export async function ensureResticVersions({ log }) {
  for (const version of Object.keys(suites)) await unpackVersion(version, log);
}

async function unpackVersion(version, log) {
  const dir = join(toolsDir, `restic-${version}`);
  const program = join(dir, 'restic');
  if (existsSync(program)) return program;
  log(`downloading restic ${version} from Debian`);
  const scratch = join(dir, 'download');
  const target = join(scratch, 'root');
  mkdirSync(target, { recursive: true });
  try {
    await unpackDebianPackages({ suite: suites[version], packages: ['restic'], dir: scratch, target });
    renameSync(join(target, 'usr/bin/restic'), program);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  return program;
}
