/** The etcd of a host as a package brings it: a place on the search path whose program is exchanged for another version while daemons run. */
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import versions from '../../../scripts/lib/etcd-versions.json';
import { repoRoot } from './paths';

type EtcdName = keyof typeof versions;

/** Why a version cannot be installed here; null: it can. */
export const missingEtcd = (name: EtcdName): string | null =>
  existsSync(path.join(directoryOf(name), 'etcd'))
    ? null
    : `etcd ${versions[name]} is missing: "npm run test:all" brings it`;

export const installedEtcd = (dir: string) => ({
  dir,
  /** Every program in one step each, as a package does it. Resolves to the version. */
  install: (name: EtcdName): string => {
    const problem = missingEtcd(name);
    if (problem !== null) throw new Error(problem);
    mkdirSync(dir, { recursive: true });
    for (const program of ['etcd', 'etcdctl', 'etcdutl']) {
      const link = path.join(dir, program);
      rmSync(`${link}.new`, { force: true });
      symlinkSync(path.join(directoryOf(name), program), `${link}.new`);
      renameSync(`${link}.new`, link);
    }
    return versions[name];
  },
});

const directoryOf = (name: EtcdName): string => path.join(repoRoot(), '.quorate/tools/etcd-versions', versions[name]);
