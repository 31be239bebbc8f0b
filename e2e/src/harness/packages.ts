/** What hosts install: the packages of this checkout, and its archive under other versions. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { childEnv, repoRoot, testDir } from './paths';
import { expectSuccess, runCommand } from './run-command';

const run = async (...args: readonly string[]) =>
  expectSuccess(args.join(' '), await runCommand(args, { env: childEnv(), timeoutMs: 600_000 }));

/** What `npm run package` does, into a directory of its own; resolves to that. */
export const makePackages = async (say: (line: string) => void): Promise<string> => {
  say('making the packages');
  const packages = testDir('systemd-packages');
  rmSync(packages, { recursive: true, force: true });
  await run(process.execPath, path.join(repoRoot(), 'scripts/package.mjs'), '--out', packages);
  return packages;
};

type Other = {
  readonly version: string;
  readonly to: string;
  /** Code that runs before anything else in the daemon. */
  readonly more?: string;
  /** Whether the archive bundles Node.js. */
  readonly hasNode?: boolean;
};

/** Returns the file name of the release archive in `packages` that bundles Node.js. */
const findArchiveWithNode = (packages: string): string => {
  const name = readdirSync(packages).find((file) => file.startsWith(`quorate_${QUORATE_VERSION}_linux_`));
  if (name === undefined) throw new Error(`${packages} has no release archive that bundles Node.js`);
  return name;
};

export const makeOtherVersion = async (
  packages: string,
  { version, to, more = '', hasNode = false }: Other,
): Promise<void> => {
  const dir = `${to}.unpacked`;
  mkdirSync(dir, { recursive: true });
  await run(
    'tar',
    '-xzf',
    path.join(packages, hasNode ? findArchiveWithNode(packages) : `quorate-${QUORATE_VERSION}.tar.gz`),
    '-C',
    dir,
  );
  for (const name of ['quorated-program.js', 'quorate.mjs']) {
    const file = path.join(dir, 'quorate', name);
    const text = readFileSync(file, 'latin1').replaceAll(`"${QUORATE_VERSION}"`, `"${version}"`);
    // The extra code goes after the first line, which is the shebang.
    writeFileSync(file, name === 'quorate.mjs' ? text : text.replace('\n', `\n${more}\n`), 'latin1');
  }
  await run('tar', '--use-compress-program=gzip -1', '-cf', to, '-C', dir, 'quorate');
  rmSync(dir, { recursive: true });
};
