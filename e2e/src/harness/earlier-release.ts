/** Builds the executables of an earlier release from this repository's git history, for upgrade drills. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { repoRoot } from './paths';
import { expectSuccess, runCommand } from './run-command';

/** The release that this version must be able to upgrade from. */
export const EARLIER_RELEASE = { version: '0.3.2', commit: 'f1b41f70' } as const;

/** Returns true if git has the commit of the earlier release. A shallow clone or a source archive does not. */
export const hasEarlierRelease = (): boolean =>
  spawnSync('git', ['-C', repoRoot(), 'cat-file', '-e', `${EARLIER_RELEASE.commit}^{commit}`]).status === 0;

/**
 * Builds `quorated` and `quorate` of the earlier release.
 * @param dir - A scratch directory inside this checkout, so that the checkout's node_modules are found. It is emptied
 *   first.
 * @returns The directory that contains the executables.
 */
export const buildEarlierRelease = async (dir: string): Promise<string> => {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(path.join(dir, 'node_modules/@quorate'), { recursive: true });
  const archive = path.join(dir, 'source.tar');
  const run = async (description: string, ...command: string[]) =>
    expectSuccess(description, await runCommand(command, { env: process.env, timeoutMs: 180_000 }));
  const sources = ['apps/daemon', 'packages/core', 'tsconfig.base.json'];
  await run(
    `reading ${EARLIER_RELEASE.version} from git`,
    'git',
    '-C',
    repoRoot(),
    'archive',
    '--output',
    archive,
    EARLIER_RELEASE.commit,
    ...sources,
  );
  await run('unpacking it', 'tar', '-xf', archive, '-C', dir);
  symlinkSync(path.join(dir, 'packages/core'), path.join(dir, 'node_modules/@quorate/core'));
  await run(
    'building it',
    'sh',
    '-c',
    'cd "$0" && exec "$1" build.mjs',
    path.join(dir, 'apps/daemon'),
    process.execPath,
  );
  return path.join(dir, 'apps/daemon/dist');
};
