/** The directory that one replica keeps everything in. Makes it; never looks at what lies in it. */
import { constants } from 'node:fs';
import { access, mkdir } from 'node:fs/promises';
import { toFileDenied } from './file-denied';

/** Makes the directory, for this user alone, unless it is there. Throws FILE_PERMISSION_DENIED when it can be neither made nor written to. */
export const openDataDir = async (path: string): Promise<void> => {
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    throw toFileDenied(error) ?? error;
  }
};
