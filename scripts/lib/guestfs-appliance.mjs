// Provides the libguestfs appliance for the drill `file-restore`, without installing libguestfs and a kernel on the host.
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { ensureDebianSystem } from './debian-guest.mjs';
import { toolsDir } from './paths.mjs';

/**
 * Builds `.quorate/tools/guestfs-appliance`, unless it is up to date. It is linked to where an agent with
 * `.quorate/tools/bin` on its PATH looks for a prebuilt appliance. A build takes a few minutes and 2 GB of disk space.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} without root, on a host that is not x86-64 or has no Debian mirror, or if the build fails
 */
export async function ensureGuestfsAppliance({ log }) {
  const name = 'guestfs-appliance';
  const packageByProgram = { mmdebstrap: 'mmdebstrap' };
  await ensureDebianSystem({ name, suite: 'bookworm', output: 'appliance', packageByProgram, log });
  const dir = join(toolsDir, 'lib', 'guestfs');
  mkdirSync(dir, { recursive: true });
  if (!existsSync(join(dir, 'appliance'))) symlinkSync(join('..', '..', name), join(dir, 'appliance'));
}
