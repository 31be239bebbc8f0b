import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import versions from '../../../../scripts/lib/etcd-versions.json';

const tools = fileURLToPath(new URL('../../../../.quorate/tools', import.meta.url));

/** Set-up links the etcd that it chose here. Nobody looks elsewhere, so what it named is what runs, unless a run is told to take another one. */
const chosen = (): string => process.env.TEST_ETCD_DIR ?? join(tools, 'bin');

/** PATH for whatever looks for etcd itself. */
export const testPath = (): string => [chosen(), process.env.PATH ?? ''].join(delimiter);

/** Absolute path of etcd, etcdctl or etcdutl for tests. Throws, never skips: a test without etcd tests nothing. */
export const findEtcdTool = (name: 'etcd' | 'etcdctl' | 'etcdutl'): string =>
  requireFile(join(chosen(), name), 'npm run setup');

/** Directory with another version of etcd, for drills; `stale`: one that does not record who was promoted. Throws, never skips. */
export const otherEtcd = (version: keyof typeof versions): string => {
  const directory = join(tools, 'etcd-versions', versions[version]);
  requireFile(join(directory, 'etcd'), 'npm run test:all');
  return directory;
};

const requireFile = (file: string, command: string): string => {
  if (!existsSync(file)) throw new Error(`${file} does not exist: "${command}" brings it`);
  return file;
};
