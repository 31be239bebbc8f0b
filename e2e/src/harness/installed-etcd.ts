/**
 * Simulates an etcd package for upgrade tests: a directory on PATH whose binaries are replaced with another version
 * while daemons are running.
 */
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import versions from '../../../scripts/lib/etcd-versions.json';
import { repoRoot } from './paths';

type EtcdName = keyof typeof versions;

/** Returns a message if this etcd version has not been downloaded, or null if it is available. */
export const describeMissingEtcd = (name: EtcdName): string | null =>
  existsSync(path.join(etcdVersionDir(name), 'etcd'))
    ? null
    : `etcd ${versions[name]} is missing: "npm run test:release" downloads it`;

/** Creates a handle for installing etcd versions into `dir`. */
export const createEtcdInstallation = (dir: string) => ({
  dir,
  /** Replaces each binary atomically, as a package manager does. Returns the version number. */
  install: (name: EtcdName): string => {
    const problem = describeMissingEtcd(name);
    if (problem !== null) throw new Error(problem);
    mkdirSync(dir, { recursive: true });
    for (const binary of ['etcd', 'etcdctl', 'etcdutl']) {
      const link = path.join(dir, binary);
      rmSync(`${link}.new`, { force: true });
      symlinkSync(path.join(etcdVersionDir(name), binary), `${link}.new`);
      renameSync(`${link}.new`, link);
    }
    return versions[name];
  },
});

const etcdVersionDir = (name: EtcdName): string =>
  path.join(repoRoot(), '.quorate/tools/etcd-versions', versions[name]);
