/** Rejects a data directory that an unsupported version of Quorate wrote. */
import { join } from 'node:path';
import { checkIdentityVersion } from '@quorate/core/versions/oldest-supported';
import { readFileIfExists } from '@quorate/kit/atomic-file';

/** The identity files of a replica and of a node. Each one records the version that last wrote it. */
const IDENTITY_FILES = ['identity.json', 'node/node.json'];

/**
 * Checks the version of a data directory. The check only reads files, and must run before anything writes to the
 * directory. Unreadable files pass the check, because later steps report them with the right remedy.
 *
 * @throws AppError `UPGRADE_UNSUPPORTED` if the version is too old.
 */
export const requireSupportedData = async (dataDir: string): Promise<void> => {
  const source = {
    subject: `the data in ${dataDir} was written by`,
    hint: `The data was not changed. Reinstall the older release to keep using it, or move ${dataDir} elsewhere to start with new data.`,
  };
  for (const file of IDENTITY_FILES) {
    const text = await readFileIfExists(join(dataDir, file)).catch(() => null);
    const error = text === null ? null : checkIdentityVersion(text, source);
    if (error !== null) throw error;
  }
};
