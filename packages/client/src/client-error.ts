import { type AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';

/**
 * Returns the `AppError` behind anything that a client call threw, so that callers can match on its `code`.
 * `data.requestId` identifies the request in the daemon's log.
 */
export const toClientError = (thrown: unknown): AppError => {
  for (let cause: unknown = thrown; cause instanceof Error; cause = cause.cause) if (isAppError(cause)) return cause;
  return toAppError(thrown);
};
