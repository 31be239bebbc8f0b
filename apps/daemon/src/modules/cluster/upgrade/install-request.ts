/**
 * The file in which the daemon tells `quorate-install.service` which package to install. The path does not depend on
 * the replica's data directory, because the unit also checks for the file at boot.
 */

import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

const REQUEST_FILE = '/var/lib/quorate/install-order.json';

// @stored data/install-order.json
export const InstallRequestSchema = z.object({ v: z.literal(1), archive: z.string(), attempt: z.string() });
type InstallRequest = Omit<z.infer<typeof InstallRequestSchema>, 'v'>;

/** Writes the request. `archive` is the package's path, and `attempt` identifies the upgrade attempt. */
export const writeInstallRequest = (request: InstallRequest): Promise<void> =>
  writeFileAtomic(REQUEST_FILE, JSON.stringify({ v: 1, ...request }));
/** Deletes the request, if there is one. */
export const removeInstallRequest = (): Promise<void> => removeFile(REQUEST_FILE);

/** Returns the pending request, or null if there is none or it is unreadable. */
export const readInstallRequest = async (): Promise<InstallRequest | null> => {
  try {
    return InstallRequestSchema.parse(JSON.parse((await readFileIfExists(REQUEST_FILE)) ?? 'null'));
  } catch {
    return null;
  }
};
