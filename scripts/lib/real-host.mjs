// Builds and caches the Debian system of the emulated hosts in `e2e/src/harness/real-hosts`.
import { ensureDebianSystem } from './debian-guest.mjs';
import { ensureQemu10 } from './qemu-10.mjs';

/**
 * Builds the root file system `.quorate/tools/real-host`, unless it is up to date. Also installs the programs that the
 * harness needs, including QEMU 10, which emulates the hosts. A build takes a few minutes and 1 GB of disk space.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} without root, on a host that is not x86-64 or has no Debian mirror, or if the build fails
 */
export async function ensureRealHostImage({ log }) {
  await ensureDebianSystem({
    name: 'real-host',
    suite: 'trixie',
    output: 'real-host',
    packageByProgram: { mmdebstrap: 'mmdebstrap', mke2fs: 'e2fsprogs', ip: 'iproute2' },
    log,
  });
  await ensureQemu10({ log });
}
