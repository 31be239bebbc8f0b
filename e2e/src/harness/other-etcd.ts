import { existsSync } from 'node:fs';
import path from 'node:path';
import versions from '../../../scripts/lib/etcd-versions.json' with { type: 'json' };
import { repoRoot } from './paths';

/**
 * Returns the version number and directory of another etcd release, for upgrade tests. `stale` is a release older than
 * 3.5.20.
 * @throws Error with the download command, if the release is missing.
 */
export const findEtcdVersion = (name: keyof typeof versions): { readonly version: string; readonly dir: string } => {
  const version = versions[name];
  const dir = path.join(repoRoot(), '.quorate/tools/etcd-versions', version);
  if (!existsSync(path.join(dir, 'etcd'))) throw new Error(`${dir} is missing: "npm run test:release" downloads it`);
  return { version, dir };
};
