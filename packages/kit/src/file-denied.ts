/** What the system refuses for want of permission: a matter of whoever runs the program, no defect of it. */
import { AppError } from '@quorate/core/errors/app-error';

/** FILE_PERMISSION_DENIED with data.path for a refusal of the file system, however deep it lies among the causes; null for any other error. */
export const toFileDenied = (error: unknown): AppError | null => {
  for (let at: unknown = error; at instanceof Error && !(at instanceof AppError); at = at.cause) {
    const { code, path } = at as NodeJS.ErrnoException;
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

/** What the system says, in words; anything else is no matter of permissions. */
const REASONS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  ENOTDIR: 'a component of the path is not a directory',
  EEXIST: 'a file with that name already exists',
};
