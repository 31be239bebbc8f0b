// Locates the etcd binaries that tests run.

import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import versions from '../../../../scripts/lib/etcd-versions.json';

const toolsDir = fileURLToPath(new URL('../../../../.quorate/tools', import.meta.url));

/** `npm run setup` links the selected etcd into this directory. TEST_ETCD_DIR selects another one. */
const etcdBinDir = (): string => process.env.TEST_ETCD_DIR ?? join(toolsDir, 'bin');

/** Returns a PATH value that starts with the test etcd's directory. */
export const testPath = (): string => [etcdBinDir(), process.env.PATH ?? ''].join(delimiter);

/** Returns the absolute path of an etcd tool. Throws if it is missing, so that tests fail instead of being skipped. */
export const findEtcdTool = (name: 'etcd' | 'etcdctl' | 'etcdutl'): string =>
  requireFile(join(etcdBinDir(), name), 'npm run setup');

/**
 * Returns the directory of a specific etcd version for drills, and throws if it is not installed. The version `stale`
 * is a release that does not persist learner promotions.
 */
export const etcdVersionDir = (version: keyof typeof versions): string => {
  const directory = join(toolsDir, 'etcd-versions', versions[version]);
  requireFile(join(directory, 'etcd'), 'npm run test:all');
  return directory;
};

const requireFile = (file: string, command: string): string => {
  if (!existsSync(file)) throw new Error(`${file} does not exist: run "${command}" to install it`);
  return file;
};
