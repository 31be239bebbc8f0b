/** Waits for the result of a job outside a React query, for an action that continues only when the job has finished. */
import { toClientError } from '@quorate/client/client-error';
import { getOverloadDelayMs } from '@quorate/client/retry';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { endsSession, toApiFailure } from './api-failure';

type JobState = {
  readonly phase: Parameters<typeof isJobSettled>[0];
  readonly error: { readonly message: string } | null;
};
type ShowJob = (id: string) => Promise<JobState>;

const POLL_MS = 1_000;
/** The wait is limited because the dialog of a bulk action cannot be closed while an item is in progress. */
const MAX_UNREADABLE_MS = 60_000;

/**
 * Polls a job, and returns when it has succeeded. A failed poll says nothing about the job, so it is retried.
 *
 * @throws AppError `JOB_FAILED` if the job has failed or was canceled, or `OUTCOME_UNKNOWN` with `data.mayBeApplied` if
 *   the job could not be read for a minute or the session has expired.
 */
export const waitForJob = async (id: string, show: ShowJob): Promise<void> => {
  for (;;) {
    const { phase, error } = await readJob(id, show);
    if (phase === 'succeeded') return;
    if (isJobSettled(phase)) throw new AppError('JOB_FAILED', { message: error?.message ?? 'the job was canceled' });
    await sleep(POLL_MS);
  }
};

const readJob = async (id: string, show: ShowJob): Promise<JobState> => {
  const deadline = Date.now() + MAX_UNREADABLE_MS;
  for (;;) {
    try {
      return await show(id);
    } catch (thrown) {
      const error = toClientError(thrown);
      const delayMs = getOverloadDelayMs(error) ?? POLL_MS;
      if (Date.now() + delayMs > deadline || endsSession(toApiFailure(error)))
        throw new AppError('OUTCOME_UNKNOWN', {
          message: `job ${id} may still be running, but its state could not be read: ${error.message}`,
          data: { mayBeApplied: true },
          cause: thrown,
        });
      await sleep(delayMs);
    }
  }
};

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
