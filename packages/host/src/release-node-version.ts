import { existsSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Returns the Node.js version that the health check RUNTIME_END_OF_LIFE examines.
 *
 * The check applies only to releases (packages, the archive and the image), which contain the file build.json. In a
 * source checkout, set-up chooses the Node.js version and reports when it has to use an older one.
 *
 * @param programDir - The directory that contains the running daemon.
 * @returns A version such as "24.24.0", or undefined if the daemon runs from a source checkout.
 */
export const releaseNodeVersion = (programDir: string): string | undefined => {
  const isRelease = existsSync(join(programDir, 'build.json'));
  return isRelease ? process.versions.node : undefined;
};
