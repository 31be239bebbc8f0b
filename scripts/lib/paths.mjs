// The paths of the files that the scripts create. All of them are inside `workingDir`.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The root directory of the checkout, or of the installed npm package, which has the same layout. */
export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** True in the installed npm package, which has the built programs but no sources. */
export const isInstalledPackage = !existsSync(join(root, 'turbo.json'));

/** Child processes run here. The installed package never writes to its own directory, which npm may replace. */
export const workingDir = isInstalledPackage ? process.cwd() : root;

/** Project-local state that git ignores. Deleting it removes the lab's data and makes the next setup slower. */
export const stateDir = join(workingDir, '.quorate');
/** The setup lock, and the stamp files that record which builds are up to date. */
export const stampDir = join(stateDir, 'setup');
/** Downloaded and built tools, such as Node.js, etcd and guest images. */
export const toolsDir = join(stateDir, 'tools');
/** The logs and JSON reports of test runs. */
export const testDir = join(stateDir, 'test');

/** Links to the etcd, etcdctl and etcdutl that setup chose. Everything in this checkout starts etcd from here. */
export const etcdBin = join(toolsDir, 'bin');

/** Additional etcd versions for tests, with one subdirectory per version. */
export const etcdVersionsDir = join(toolsDir, 'etcd-versions');

/** The Linux guest image for the lab and the tests. It is absent on hosts that cannot build it. */
export const tinyLinuxImage = join(toolsDir, 'tiny-linux.qcow2');
