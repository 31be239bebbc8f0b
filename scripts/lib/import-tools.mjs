// Provides the independent programs with which tests check the readers of a VM import: libvirt, and the VMA reader of
// dissect.archive. Debian has no program for VMA files, so that reader comes from PyPI.
import { ensurePythonProgram } from './provide-program.mjs';
import { installPrograms } from './system-packages.mjs';

/** The tests embed the QEMU driver in `virsh`, so no libvirt service is installed. */
const programs = {
  virsh: 'libvirt-clients',
  '/usr/share/doc/libvirt-daemon-driver-qemu': 'libvirt-daemon-driver-qemu',
};

/**
 * Installs `virsh`, and links `vma-extract` into `.quorate/tools/bin`.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if a program cannot be installed
 */
export async function ensureImportTools({ log }) {
  await installPrograms(programs, { log });
  await ensurePythonProgram({ program: 'vma-extract', title: 'dissect.archive', version: '1.8', log });
}
