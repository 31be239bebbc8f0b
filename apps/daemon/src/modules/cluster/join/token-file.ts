/** Keeps a join from deleting or overwriting a file that contains anything other than a join token. */
import { AppError } from '@quorate/core/errors/app-error';
import { parseJoinToken } from '@quorate/core/join/token';
import { readFileIfExists, removeFile } from '@quorate/kit/atomic-file';

/** Deletes the file if it contains only a join token. Throws the errors of the file system. */
export const removeTokenFile = async (path: string): Promise<void> => {
  if (parseJoinToken((await readFileIfExists(path)) ?? '').ok) await removeFile(path);
};

/** Throws `INVALID_INPUT` if the file exists and is not the token file of an earlier attempt. */
export const requireTokenDestination = async (path: string): Promise<void> => {
  const text = await readFileIfExists(path);
  if (text === null || parseJoinToken(text).ok) return;
  throw new AppError('INVALID_INPUT', {
    message: `--token-dest ${path} already exists and does not contain a join token`,
    hint: 'Specify a path that does not exist, or omit --token-dest.',
  });
};
