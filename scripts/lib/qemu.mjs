// What the tests of machines need. Without it they are skipped, so what is missing is a report and not a failure.
import { capture, which } from './exec.mjs';
import { SetupProblem } from './problem.mjs';
import { ensureTinyLinux } from './tiny-linux.mjs';

const packages = ['qemu-system-x86', 'qemu-utils'];
const isInstalled = () => which('qemu-system-x86_64') !== undefined && which('qemu-img') !== undefined;

/**
 * Installs QEMU where it is missing, as root on a Debian-like system, and builds the Linux guest.
 *
 * @param {{ say: (line: string) => void }} options
 */
export async function prepareQemu({ say }) {
  if (!isInstalled() && which('apt-get') !== undefined && process.getuid?.() === 0) {
    say('QEMU is not on the PATH; installing it with apt-get');
    const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
    await capture('apt-get', ['-q', 'update'], { env });
    const { status, stderr } = await capture('apt-get', ['-q', 'install', '-y', '--no-install-recommends', ...packages], { env });
    if (status !== 0) say(`apt-get could not install QEMU: ${stderr.trim().split('\n').at(-1)}`);
  }
  if (!isInstalled())
    return say(`QEMU was not found: the tests of machines will be skipped. As root: apt-get install --no-install-recommends ${packages.join(' ')}`);
  try {
    await ensureTinyLinux({ say });
  } catch (error) {
    if (!(error instanceof SetupProblem)) throw error;
    say(`${error.message}: the test with a Linux guest will be skipped. ${error.detail}`);
  }
}
