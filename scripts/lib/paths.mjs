// Where the scripts keep what they make. Everything lives below the project; nothing is written outside it.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** Project-local state, ignored by git: removing it costs one longer set-up and the lab's data. */
export const stateDir = join(root, '.quorate');
export const stampDir = join(stateDir, 'setup');
export const toolsDir = join(stateDir, 'tools');
export const testDir = join(stateDir, 'test');

/** Links to the etcd, etcdctl and etcdutl that set-up chose. Whatever starts etcd in this checkout takes it from here. */
export const etcdBin = join(toolsDir, 'bin');

/** Other versions of etcd for tests, each in a directory of its name. */
export const etcdVersionsDir = join(toolsDir, 'etcd-versions');

/** The Linux guest of the lab and the tests; not there where it cannot be built. */
export const tinyLinuxImage = join(toolsDir, 'tiny-linux.qcow2');
