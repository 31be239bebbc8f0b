/** Converts file permission errors to a user-facing error, because they are setup problems and not bugs. */
import { AppError } from '@quorate/core/errors/app-error';

/**
 * Searches an error and its causes for a file system error about permissions or an unusable path. The search stops at
 * the first AppError.
 *
 * @returns AppError `FILE_PERMISSION_DENIED` with `data.path`, or null for any other error.
 */
export const toFilePermissionError = (error: unknown): AppError | null => {
  for (
    let current: unknown = error;
    current instanceof Error && !(current instanceof AppError);
    current = current.cause
  ) {
    const { code, path } = current as NodeJS.ErrnoException;
    const reason = REASONS[code ?? ''];
    if (reason !== undefined && path !== undefined)
      return new AppError('FILE_PERMISSION_DENIED', {
        message: `cannot access ${path}: ${reason}`,
        data: { path },
        cause: error,
      });
  }
  return null;
};

/** The message for each error code that is treated as a permission problem. */
const REASONS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  ENOTDIR: 'a component of the path is not a directory',
  EEXIST: 'a file with that name already exists',
};
