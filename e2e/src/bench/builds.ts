/** The builds that a run measures: the one of this checkout and, with `--beside COMMIT`, another one, checked out and set up below .quorate/beside. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { repoRoot } from '../harness/paths';
import { OWN_PROGRAMS, outerPath, type Programs, programsOf } from '../harness/programs';
import { expectSuccess, runCommand } from '../harness/run-command';

export type Build = {
  readonly name: string;
  /** The checkout that it was built in. */
  readonly root: string;
  readonly programs: Programs;
};

const SET_UP_WITHIN_MS = 30 * 60_000;

export const ownBuild = (): Build => ({ name: 'this build', root: repoRoot(), programs: OWN_PROGRAMS });

/** Checks the commit out and sets it up, both only the first time. */
export const prepareBuild = async (commit: string, say: (text: string) => void): Promise<Build> => {
  const id = (await git('-C', repoRoot(), 'rev-parse', '--verify', `${commit}^{commit}`)).trim();
  const root = path.join(repoRoot(), '.quorate/beside', id);
  // A clone and not a worktree: those share the cache of built packages.
  if (!existsSync(root)) await git('clone', '--quiet', '--shared', '--no-checkout', repoRoot(), root);
  await git('-C', root, 'checkout', '--quiet', '--detach', id);
  say(`setting up ${id.slice(0, 7)} in ${path.relative(repoRoot(), root)}, unless it is`);
  // Every program of a checkout prepares it first; this one then has nothing to do but to print its help.
  const setUp = [process.execPath, path.join(root, 'scripts/bench.mjs'), '--help'];
  expectSuccess(
    `the set-up of ${commit}`,
    await runCommand(setUp, { env: { ...process.env, PATH: outerPath() }, timeoutMs: SET_UP_WITHIN_MS }),
  );
  return { name: id.slice(0, 7), root, programs: programsOf(root) };
};

export const git = async (...args: readonly string[]): Promise<string> =>
  expectSuccess(`git ${args.join(' ')}`, await runCommand(['git', ...args], { env: process.env })).stdout;
