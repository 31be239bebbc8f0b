import { type AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';

/** The AppError behind whatever a call of the client threw: match on its `code`. `data.requestId` names the request in the log of the daemon. */
export const toClientError = (thrown: unknown): AppError => {
  for (let at: unknown = thrown; at instanceof Error; at = at.cause) if (isAppError(at)) return at;
  return toAppError(thrown);
};
