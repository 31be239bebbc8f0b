// Provides Ceph for the tests of RBD pools.
import { capture, which } from './exec.mjs';
import { canInstallPackages } from './optional-tools.mjs';
import { SetupProblem } from './problem.mjs';
import { installPackages } from './system-packages.mjs';

const packages = ['ceph-common', 'ceph-mgr', 'ceph-mon', 'ceph-osd', 'qemu-block-extra'];
const advice = `Run "apt-get install --no-install-recommends ${packages.join(' ')}" as root.`;
const isInstalled = async () =>
  ['ceph-mgr', 'ceph-mon', 'ceph-osd', 'rbd', 'qemu-img'].every((name) => which(name) !== undefined) &&
  !(await capture('qemu-img', ['info', '--image-opts', 'driver=rbd'])).stderr.includes('Unknown driver');

/**
 * Finds Ceph and QEMU's RBD driver. As root on a system with apt, installs them if they are missing.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if Ceph is missing and cannot be installed
 */
export async function ensureCeph({ log }) {
  if (await isInstalled()) return;
  if (!canInstallPackages()) throw new SetupProblem('Ceph was not found', { detail: advice });
  const aptError = await installPackages(packages, { log });
  if (await isInstalled()) return;
  throw new SetupProblem('apt-get could not install Ceph', { detail: `${aptError}\n${advice}` });
}
