import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

/** The directory of the repository, found upwards from this file; the same from source and from a bundle. */
export const repoRoot = (): string => {
  for (let at = path.dirname(fileURLToPath(import.meta.url)); ; at = path.dirname(at)) {
    const manifest = path.join(at, 'package.json');
    if (existsSync(manifest) && readFileSync(manifest, 'utf8').includes('"quorate-workspace"')) return at;
    if (path.dirname(at) === at) throw new Error('the repository that holds this file was not found');
  }
};

/** A built executable of the daemon, of this checkout unless told otherwise. Throws with the command that builds it when it is missing. */
export const executable = (name: 'quorated' | 'quorate', root = repoRoot()): string => {
  const file = path.join(root, name === 'quorate' ? 'apps/cli' : 'apps/daemon', 'dist', `${name}.mjs`);
  if (!existsSync(file)) throw new Error(`${file} is not built yet: run "npm run build"`);
  return file;
};

/** Directory for everything that tests and measurements write; ignored by git. */
export const testDir = (...below: string[]): string => path.join(repoRoot(), '.quorate/test', ...below);

/** Environment of every child: the etcd that set-up chose and linked comes before any other on PATH, unless a run is told to take another one. */
export const childEnv = (extra: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv => ({
  ...process.env,
  // Ours, and to a daemon a variable that it does not know.
  QUORATE_PICTURES: undefined,
  PATH: [process.env['TEST_ETCD_DIR'] ?? path.join(repoRoot(), '.quorate/tools/bin'), process.env['PATH'] ?? ''].join(
    path.delimiter,
  ),
  ...extra,
});
