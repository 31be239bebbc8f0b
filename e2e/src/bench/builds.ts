/**
 * Prepares the builds that `npm run bench` measures: this checkout and, with `--beside COMMIT`, a baseline build in
 * .quorate/beside.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { type Binaries, binariesFromCheckout, LOCAL_BINARIES, systemPath } from '../harness/binaries';
import { repoRoot } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';

/** A build of Quorate that a benchmark can run. */
export type Build = {
  readonly name: string;
  /** The directory of the build's checkout. */
  readonly root: string;
  readonly binaries: Binaries;
};

/** The commit of version 0.5.0. */
export const PREVIOUS_RELEASE = '594c470';
const SETUP_TIMEOUT_MS = 30 * 60_000;

/** Returns the build of this checkout. */
export const currentBuild = (): Build => ({ name: 'this build', root: repoRoot(), binaries: LOCAL_BINARIES });

/** Checks out and builds a commit. Later runs reuse the checkout. */
export const prepareBuild = async (commit: string, log: (text: string) => void): Promise<Build> => {
  const id = (await git('-C', repoRoot(), 'rev-parse', '--verify', `${commit}^{commit}`)).trim();
  const root = path.join(repoRoot(), '.quorate/beside', id);
  // Use a clone instead of a worktree, because worktrees share the cache of built packages.
  if (!existsSync(root)) await git('clone', '--quiet', '--shared', '--no-checkout', repoRoot(), root);
  await git('-C', root, 'checkout', '--quiet', '--detach', id);
  log(`setting up ${id.slice(0, 7)} in ${path.relative(repoRoot(), root)}`);
  // Every script sets up its checkout before it runs, so `--help` performs only the setup.
  const setupCommand = [process.execPath, path.join(root, 'scripts/bench.mjs'), '--help'];
  expectSuccess(
    `the setup of ${commit}`,
    await runCommand(setupCommand, { env: { ...process.env, PATH: systemPath() }, timeoutMs: SETUP_TIMEOUT_MS }),
  );
  return { name: id.slice(0, 7), root, binaries: binariesFromCheckout(root) };
};

/** Runs git and returns its standard output. Throws if git fails. */
export const git = async (...args: readonly string[]): Promise<string> =>
  expectSuccess(`git ${args.join(' ')}`, await runCommand(['git', ...args], { env: process.env })).stdout;
