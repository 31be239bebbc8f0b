// Provides QEMU for the VM tests.
import { existsSync } from 'node:fs';
import { capture, which } from './exec.mjs';
import { canInstallPackages } from './optional-tools.mjs';
import { SetupProblem } from './problem.mjs';

const packages = ['qemu-system-x86', 'qemu-utils', 'ovmf', 'swtpm', 'restic'];
const advice = `Run "apt-get install --no-install-recommends ${packages.join(' ')}" as root.`;
const isInstalled = () => which('qemu-system-x86_64') !== undefined && which('qemu-img') !== undefined;
/** Without these packages, only the tests of UEFI and the TPM are skipped. */
const hasFirmware = () => which('swtpm') !== undefined && existsSync('/usr/share/OVMF');

/**
 * Finds QEMU on the PATH. As root on a system with apt, installs QEMU if it is missing.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if QEMU is missing and cannot be installed
 */
export async function ensureQemu({ log }) {
  if (isInstalled() && (hasFirmware() || !canInstallPackages())) return;
  if (!canInstallPackages()) throw new SetupProblem('QEMU was not found', { detail: advice });
  log('QEMU, OVMF or swtpm is missing; installing them with apt-get');
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  await capture('apt-get', ['-q', 'update'], { env });
  const { stderr } = await capture('apt-get', ['-q', 'install', '-y', '--no-install-recommends', ...packages], { env });
  if (isInstalled()) return;
  throw new SetupProblem('apt-get could not install QEMU', {
    detail: `${stderr.trim().split('\n').at(-1)}\n${advice}`,
  });
}
