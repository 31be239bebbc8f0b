import { tmpdir } from 'node:os';
import { probeQemu } from '../probe';

/** The QEMU of this machine, emulating; null where there is none: `describe.skipIf(qemuHere === null)`. */
export const qemuHere = await probeQemu({ searchPath: process.env.PATH ?? '', accel: 'tcg', dir: tmpdir() }, new AbortController().signal);

if (qemuHere === null)
  process.stderr.write('Tests of machines are skipped: QEMU is not installed (apt install --no-install-recommends qemu-system-x86 qemu-utils).\n');
