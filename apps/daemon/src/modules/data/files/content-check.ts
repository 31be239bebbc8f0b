import { createHash } from 'node:crypto';
import type { FileContent } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';

/**
 * Verifies that a request body is the whole content of a file. Read the body through `content`, and then call `finish`,
 * which reads the rest. `finish` resolves to false if the body is too short, and throws `FILE_CORRUPT` if it differs.
 */
export const createContentCheck = ({ name, sha256, sizeBytes }: FileContent, body: AsyncIterator<Uint8Array>) => {
  const hash = createHash('sha256');
  let receivedBytes = 0;
  const next = async (): Promise<IteratorResult<Uint8Array>> => {
    const result = await body.next();
    if (result.done === true) return result;
    hash.update(result.value);
    receivedBytes += result.value.length;
    return result;
  };
  const finish = async (signal: AbortSignal): Promise<boolean> => {
    while (receivedBytes < sizeBytes) if ((await raceAbort(next(), signal)).done === true) return false;
    if (hash.digest('hex') === sha256) return true;
    throw new AppError('FILE_CORRUPT', {
      message: `the data received for ${name} was discarded, because it does not match the SHA-256 checksum ${sha256}`,
      data: { name },
    });
  };
  return { content: { next }, finish };
};
