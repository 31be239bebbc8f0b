/** Prepares the data directory, in which a replica stores all of its state. The contents are not inspected. */
import { constants } from 'node:fs';
import { access, mkdir } from 'node:fs/promises';
import { toFilePermissionError } from './file-permission-error';

/**
 * Creates the data directory with mode 0700 if it does not exist, and checks that this process can use it.
 *
 * @throws AppError `FILE_PERMISSION_DENIED` if the directory cannot be created or accessed.
 */
export const ensureDataDir = async (path: string): Promise<void> => {
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    throw toFilePermissionError(error) ?? error;
  }
};
