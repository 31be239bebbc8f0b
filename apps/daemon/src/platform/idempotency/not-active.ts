import { AppError } from '@quorate/core/errors/app-error';

/** Of a change that came in at the address of the cluster where that does not belong: a paused machine keeps it for some seconds. */
export const notActive = (name: string): AppError =>
  new AppError('NOT_ACTIVE', {
    message: `${name} cannot confirm that it still holds the virtual IP`,
    data: { outcome: 'not-applied' },
  });
