// Unpacks QEMU 10 from Debian 13 with all its libraries, so that the VM tests can also run with that version.
import { existsSync, mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { toolsDir } from './paths.mjs';

const dir = join(toolsDir, 'qemu-10');
/** The directory to put first on PATH. It has one script for each program, which starts it with its own libraries. */
export const qemu10BinDir = join(dir, 'bin');

const programs = [
  'qemu-system-x86_64',
  'qemu-system-aarch64',
  'qemu-img',
  'qemu-io',
  'qemu-nbd',
  'qemu-storage-daemon',
];

/**
 * Creates `.quorate/tools/qemu-10` on an x86-64 host, unless it exists. It does not need root.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if the download fails
 */
export async function ensureQemu10({ log }) {
  if (programs.every((program) => existsSync(join(qemu10BinDir, program)))) return;
  log('downloading QEMU 10 from Debian 13');
  rmSync(dir, { recursive: true, force: true });
  const scratch = join(dir, 'download');
  const root = join(dir, 'root');
  for (const path of [scratch, root, qemu10BinDir]) mkdirSync(path, { recursive: true });
  const packages = ['qemu-system-x86', 'qemu-system-arm', 'qemu-utils'];
  await unpackDebianPackages({ suite: 'trixie', packages, dir: scratch, target: root, withDependencies: true });
  rmSync(scratch, { recursive: true });
  const lib = '$root/usr/lib/x86_64-linux-gnu';
  const dataDirs = ['share/qemu', 'share/seabios', 'lib/ipxe/qemu'].map((path) => `-L "$root/usr/${path}"`).join(' ');
  for (const program of programs) {
    const loader = `"${lib}/ld-linux-x86-64.so.2" --library-path "${lib}"`;
    const command = `${loader} "$root/usr/bin/${program}" ${program.startsWith('qemu-system') ? dataDirs : ''}`;
    const script = `#!/bin/sh\nroot='${realpathSync(root)}'\nexport QEMU_MODULE_DIR="${lib}/qemu"\nexec ${command} "$@"\n`;
    writeFileSync(join(qemu10BinDir, program), script, { mode: 0o755 });
  }
}
