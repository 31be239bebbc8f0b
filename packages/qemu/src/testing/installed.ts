import { tmpdir } from 'node:os';
import { canChangeUser, readGuestUsers } from '../guest-users';
import { detachedLauncher, type Launcher } from '../launcher';
import { probeQemu } from '../probe';

/** The QEMU of this machine, emulating; null where there is none: `describe.skipIf(qemuHere === null)`. */
export const qemuHere = await probeQemu(
  { searchPath: process.env.PATH ?? '', accel: 'tcg', dir: tmpdir() },
  new AbortController().signal,
);

if (qemuHere === null)
  process.stderr.write(
    'Tests of machines are skipped: QEMU is not installed (apt install --no-install-recommends qemu-system-x86 qemu-utils).\n',
  );

/** The launcher that a daemon without systemd would use here. It changes users when the tests run as root. */
export const launcherHere = async (searchPath = process.env.PATH ?? ''): Promise<Launcher> =>
  detachedLauncher(searchPath, (await canChangeUser()) ? await readGuestUsers() : null, qemuHere?.version);
