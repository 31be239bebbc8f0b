/** Joins a new host to a cluster with the invitation that the installer has left next to the configuration file. */
import { errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { readFileIfExists, removeFile } from '@quorate/kit/atomic-file';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { SetupService } from './service';

type InvitationFileDeps = {
  readonly file: string;
  readonly setup: Pick<SetupService, 'joinWithInvitation' | 'readStatus'>;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  /** Shows a message on the host's console. */
  readonly notify: (message: string) => void;
};

const RETRY_BACKOFF = { baseMs: 5_000, maxMs: 60_000 };
/**
 * The errors that only another invitation or name can fix. All other errors are retried until the invitation expires,
 * because a new host may still be waiting for its address, for the correct time or for the cluster.
 */
const FINAL_CODES: readonly ErrorCode[] = [
  'FORBIDDEN',
  'INVALID_INPUT',
  'JOIN_FINGERPRINT_MISMATCH',
  'JOIN_NAME_TAKEN',
  'JOIN_TOKEN_EXHAUSTED',
  'JOIN_TOKEN_INVALID',
];

/**
 * Tries to join until the host restarts or the cluster rejects the invitation. The file is deleted only by a start at
 * which the host is no longer new, so an interrupted join is repeated. Rejects if the signal aborts.
 */
export const joinFromInvitationFile = async (deps: InvitationFileDeps, signal: AbortSignal): Promise<void> => {
  const { file, setup, clock, logger, notify } = deps;
  const backoff = createBackoff(RETRY_BACKOFF);
  if ((await readFileIfExists(file)) === null) return;
  const earlier = (await setup.readStatus()).error;
  if (earlier === null) notify('Joining the cluster.');
  else {
    // Each attempt that passes the checks restarts the replica, which interrupts a user of the setup page.
    notify(`Failed to join the cluster, retrying: ${earlier.message}`);
    await clock.sleep(RETRY_BACKOFF.maxMs, signal);
  }
  for (let invitation = await readFileIfExists(file); invitation !== null; invitation = await readFileIfExists(file)) {
    try {
      await setup.joinWithInvitation({ invitation }, signal);
      return;
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      // A failed preflight check has the same code, but does not list the data that it has found.
      if (error.code === 'JOIN_LOCAL_DATA' && error.data.found !== undefined) {
        logger.info({ file }, 'deleting the invitation file, because this host is no longer new');
        return removeFile(file);
      }
      logger.warn({ file, code: error.code, chain: errorChain(error) }, 'failed to join with the invitation file');
      // The cluster returns the token's use when it rolls back this host's earlier attempt.
      const isOwnUse = error.code === 'JOIN_TOKEN_EXHAUSTED' && earlier !== null;
      if (FINAL_CODES.includes(error.code) && !isOwnUse)
        return notify(`Failed to join the cluster: ${error.message}. Enter a new invitation in the dashboard.`);
      notify(`Failed to join the cluster, retrying: ${error.message}`);
      await clock.sleep(backoff.next(), signal);
    }
  }
};
