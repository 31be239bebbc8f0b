import { AppError } from '@quorate/core/errors/app-error';

/**
 * Creates the error for a mutation that arrived at the virtual IP on a replica that no longer holds the IP's lease.
 * This can happen because a host that was paused keeps the address for a few seconds.
 */
export const notActiveError = (name: string): AppError =>
  new AppError('NOT_ACTIVE', {
    message: `${name} cannot confirm that it still holds the virtual IP`,
    data: { outcome: 'not-applied' },
  });
