// Detects the QEMU that is installed on the test host.

import { canChangeUser, readGuestUsers } from '../guest-users';
import { detachedLauncher, type Launcher } from '../launcher';
import { probeQemu } from '../probe';

/** The directories in which tests look for programs. */
export const TEST_SEARCH_PATH = process.env.PATH ?? '';

/** The installed QEMU with TCG emulation, or null. Use it as `describe.skipIf(installedQemu === null)`. */
export const installedQemu = await probeQemu(TEST_SEARCH_PATH, new AbortController().signal);

if (installedQemu === null)
  process.stderr.write(
    'VM tests are skipped: QEMU is not installed (apt install --no-install-recommends qemu-system-x86 qemu-utils).\n',
  );

/** Creates the launcher that a daemon without systemd would use. It changes users if the tests run as root. */
export const createTestLauncher = async (searchPath = TEST_SEARCH_PATH): Promise<Launcher> =>
  detachedLauncher(searchPath, (await canChangeUser()) ? await readGuestUsers() : null, installedQemu?.version);
