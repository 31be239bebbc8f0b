/** Rejects unknown options, which a JavaScript caller would otherwise expect to have an effect. */
import { AppError } from '@quorate/core/errors/app-error';

const RETENTION_HINT = 'Set the retention of the queue with "quorate job queue set".';

/** The equivalents of common options of BullMQ and pg-boss. */
const HINTS = new Map([
  ['jobId', 'Use idempotencyKey. The cluster assigns the job ID.'],
  ['id', 'Use idempotencyKey. The cluster assigns the job ID.'],
  ['deduplication', 'Use uniqueKey.'],
  ['singletonKey', 'Use uniqueKey.'],
  ['startAfter', 'Use delay, such as "60s", or runAt for a date.'],
  ['attempts', 'Use retry: { attempts }.'],
  ['retryLimit', 'Use retry: { attempts }, which also counts the first attempt.'],
  ['backoff', 'Use retry: { first, factor, cap }.'],
  ['retryBackoff', 'Use retry: { first, factor, cap }.'],
  ['retryDelay', 'Use retry: { first }, such as "10s".'],
  ['expireInSeconds', 'Use timeout, such as "60s".'],
  ['removeOnComplete', RETENTION_HINT],
  ['removeOnFail', RETENTION_HINT],
  ['repeat', 'Create a schedule with "quorate job schedule set".'],
  ['data', 'Use payload.'],
  ['defaultJobOptions', 'Use defaults.'],
  ['connection', 'Pass the endpoints to createQuorateClient.'],
  ['lockDuration', 'Use leaseSeconds in createWorker.'],
  ['batchSize', 'Use concurrency in createWorker. A handler receives one job.'],
]);

/**
 * Creates a function that throws AppError `INVALID_INPUT` if an object has a defined field that is not in `names`.
 *
 * @param subject - What accepts the options, such as "enqueue". It appears in the error message.
 */
export const createOptionCheck = (subject: string, names: readonly string[]) => {
  const known = new Set(names);
  return (options: object | undefined): void => {
    for (const name of Object.keys(options ?? {})) {
      if (known.has(name) || (options as Record<string, unknown>)[name] === undefined) continue;
      const valid = `Valid options: ${names.join(', ')}.`;
      throw new AppError('INVALID_INPUT', {
        message: `${subject} has no option ${JSON.stringify(name)}`,
        hint: HINTS.has(name) ? `${HINTS.get(name)} ${valid}` : valid,
      });
    }
  };
};
