/**
 * Selects the build that a replica runs: that of this checkout, or that of another checkout together with the etcd that
 * its setup script chose.
 */
import path from 'node:path';
import { childEnv, executable, repoRoot } from './paths';

export type Binaries = {
  readonly executable: typeof executable;
  readonly childEnv: typeof childEnv;
};

/** The binaries of this checkout. */
export const LOCAL_BINARIES: Binaries = { executable, childEnv };

/** Returns the binaries of the checkout at `root`. The setup script must have been run there. */
export const binariesFromCheckout = (root: string): Binaries => {
  // The directories in which setup scripts install etcd, newest layout first. Neither may exist if the setup script
  // found etcd on PATH.
  const tools = ['bin', 'etcd/usr/bin'].map((subdir) => path.join(root, '.quorate/tools', subdir));
  const PATH = [...tools, systemPath()].join(path.delimiter);
  return {
    executable: (name) => executable(name, root),
    childEnv: (extra = {}) => childEnv({ PATH, ...extra }),
  };
};

/** Returns the same binaries, but with the etcd in `dir` first on PATH. */
export const withEtcd = (binaries: Binaries, dir: string): Binaries => ({
  ...binaries,
  childEnv: (extra = {}) =>
    binaries.childEnv({
      ...extra,
      PATH: [path.resolve(dir), binaries.childEnv(extra)['PATH'] ?? ''].join(path.delimiter),
    }),
});

/** Returns PATH without the directories in this checkout, which the setup script and npm prepend. */
export const systemPath = (): string => {
  const isInCheckout = (dir: string) => !path.relative(repoRoot(), dir).startsWith('..');
  return (process.env['PATH'] ?? '')
    .split(path.delimiter)
    .filter((dir) => dir !== '' && !isInCheckout(dir))
    .join(path.delimiter);
};
