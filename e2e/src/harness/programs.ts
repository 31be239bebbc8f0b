/** Which build a replica runs: the one of this checkout, or the one of another checkout, with the etcd that its own set-up chose. */
import path from 'node:path';
import { childEnv, executable, repoRoot } from './paths';

export type Programs = {
  readonly executable: typeof executable;
  readonly childEnv: typeof childEnv;
  /** Converts the result of an API call to the current field names. Set it if the daemon can be an earlier release. */
  readonly translateResponse?: (response: unknown) => unknown;
};

export const OWN_PROGRAMS: Programs = { executable, childEnv };

/** The programs of the checkout at `root`, which must have been set up. */
export const programsOf = (root: string): Programs => {
  // Where set-ups put etcd, the newer place first; one that found etcd on the search path may have made neither.
  const tools = ['bin', 'etcd/usr/bin'].map((place) => path.join(root, '.quorate/tools', place));
  const PATH = [...tools, outerPath()].join(path.delimiter);
  return { executable: (name) => executable(name, root), childEnv: (extra = {}) => childEnv({ PATH, ...extra }) };
};

/** The same programs with the etcd in this directory. */
export const withEtcd = (programs: Programs, dir: string): Programs => ({
  ...programs,
  childEnv: (extra = {}) =>
    programs.childEnv({
      ...extra,
      PATH: [path.resolve(dir), programs.childEnv(extra)['PATH'] ?? ''].join(path.delimiter),
    }),
});

/** The search path as it is outside this checkout, without what set-up and npm put before it. */
export const outerPath = (): string => {
  const isOurs = (dir: string) => !path.relative(repoRoot(), dir).startsWith('..');
  return (process.env['PATH'] ?? '')
    .split(path.delimiter)
    .filter((dir) => dir !== '' && !isOurs(dir))
    .join(path.delimiter);
};
