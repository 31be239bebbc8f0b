// Removes the working directory of a program that a launcher has run.

import { rm } from 'node:fs/promises';

/**
 * Removes the directory after its program has exited. systemd then still runs the unit's `ExecStopPost=`, which can
 * create the log file again during the removal. The removal is therefore retried if the directory is not empty.
 */
export const removeRunDirectory = (dir: string): Promise<void> =>
  rm(dir, { recursive: true, force: true, maxRetries: 5 });
