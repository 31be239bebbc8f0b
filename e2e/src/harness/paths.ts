// Locates the repository, the built executables and the test output directory, and builds the environment for child
// processes.

import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Returns the root of the checkout, or of the installed npm package, which has the same layout. Works both from source
 * and from a bundle.
 */
export const repoRoot = (): string => {
  for (let dir = path.dirname(fileURLToPath(import.meta.url)); ; dir = path.dirname(dir)) {
    const manifest = path.join(dir, 'package.json');
    if (existsSync(manifest) && readFileSync(manifest, 'utf8').includes('"name": "quorate"')) return dir;
    if (path.dirname(dir) === dir) throw new Error('the repository root was not found');
  }
};

/** Returns true in the installed npm package, which has the built programs but no sources. */
export const isInstalledPackage = (): boolean => !existsSync(path.join(repoRoot(), 'turbo.json'));

/**
 * Returns a path in `.quorate`, which holds the tools and the lab's data. That directory is in the root of a checkout.
 * The installed package uses the current directory, which a child process that runs a setup script must inherit.
 * `scripts/lib/paths.mjs` has the same rule.
 */
export const stateDir = (...segments: string[]): string =>
  path.join(isInstalledPackage() ? process.cwd() : repoRoot(), '.quorate', ...segments);

/**
 * Returns the path of a built executable in the checkout at `root`.
 * @throws Error with the build command, if the executable is missing.
 */
export const executable = (name: 'quorated' | 'quorate', root = repoRoot()): string => {
  const file = path.join(root, name === 'quorate' ? 'apps/cli' : 'apps/daemon', 'dist', `${name}.mjs`);
  if (!existsSync(file)) throw new Error(`${file} is not built yet: run "npm run build"`);
  return file;
};

/** Returns a path in the git-ignored directory that tests and benchmarks write to. */
export const testDir = (...segments: string[]): string => stateDir('test', ...segments);

/**
 * Returns the environment for a child process. The etcd that the setup script linked comes first on PATH, unless
 * `TEST_ETCD_DIR` selects another one.
 */
export const childEnv = (extra: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv => ({
  ...process.env,
  // Only the harness reads this variable. A daemon would treat it as an unknown setting.
  QUORATE_PICTURES: undefined,
  // Playwright sets this variable in its workers, but tests compare the plain output of commands.
  FORCE_COLOR: undefined,
  PATH: [process.env['TEST_ETCD_DIR'] ?? stateDir('tools/bin'), process.env['PATH'] ?? ''].join(path.delimiter),
  ...extra,
});
