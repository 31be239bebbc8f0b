/** Tests a destination before a policy or a schedule uses it. */

import type { VmBackupDestination } from '@quorate/core/api/vm-backups';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isTransientError } from '@quorate/core/vms/transient-error';
import { withTimeout } from '@quorate/kit/abort';
import type { BackupsDeps } from './deps';
import { chooseLocation } from './locations';
import { prepareRepository } from './repositories';

/** Clients wait a minute for the response. */
const CHECK_TIMEOUT_MS = 25_000;

/**
 * Opens or creates the project's repository at the destination, and throws the errors that a backup would get. A
 * temporary error becomes `CONFLICT`, because clients would retry it on every replica.
 */
export const checkDestination = async (
  deps: BackupsDeps,
  { destination, project }: { readonly destination: VmBackupDestination; readonly project: string },
  signal: AbortSignal,
): Promise<void> => {
  const deadline = withTimeout(signal, CHECK_TIMEOUT_MS);
  try {
    const place = await chooseLocation(deps, { destination, sourceNode: null, project }, deadline);
    await prepareRepository(deps, { project, place }, deadline);
  } catch (thrown) {
    signal.throwIfAborted();
    const error = toAppError(thrown);
    if (!deadline.aborted && !isTransientError(error)) throw error;
    throw new AppError('CONFLICT', {
      message: `nothing was saved, because the destination ${deadline.aborted ? 'did not respond' : `is unavailable: ${error.message}`}`,
      hint: 'Check that the hosts can reach the destination, or choose another destination.',
      cause: thrown,
    });
  }
};
