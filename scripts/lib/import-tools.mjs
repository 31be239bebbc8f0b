// Provides the independent programs with which tests check the readers of a VM import: libvirt, and the VMA reader of
// dissect.archive. Debian has no program for VMA files, so that reader comes from PyPI.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { capture } from './exec.mjs';
import { toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';
import { linkProgram } from './provide-program.mjs';
import { installPrograms } from './system-packages.mjs';

/** The tests embed the QEMU driver in `virsh`, so no libvirt service is installed. */
const programs = {
  virsh: 'libvirt-clients',
  '/usr/share/doc/libvirt-daemon-driver-qemu': 'libvirt-daemon-driver-qemu',
  '/usr/share/doc/python3-venv': 'python3-venv',
};
const pythonPackages = ['dissect.archive==1.8'];

/**
 * Installs `virsh`, and links `vma-extract` into `.quorate/tools/bin`.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if a program cannot be installed
 */
export async function ensureImportTools({ log }) {
  await installPrograms(programs, { log });
  await linkProgram('vma-extract', async () => {
    log('downloading dissect.archive from PyPI');
    const dir = join(toolsDir, 'dissect');
    rmSync(dir, { recursive: true, force: true });
    await run('/usr/bin/python3', ['-m', 'venv', dir]);
    await run(join(dir, 'bin', 'pip'), ['install', '--quiet', '--only-binary', ':all:', ...pythonPackages]);
    return join(dir, 'bin', 'vma-extract');
  });
}

async function run(program, args) {
  const { status, stderr } = await capture(program, args);
  if (status !== 0) throw new SetupProblem('dissect.archive could not be installed', { detail: stderr.trim() });
}
