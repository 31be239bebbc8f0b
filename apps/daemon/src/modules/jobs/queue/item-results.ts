/** Helpers for batch requests in which each item succeeds or fails on its own. */
import type { ItemError } from '@quorate/core/api/jobs';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { toProblem } from '@quorate/core/errors/problem';

/** The value of one item, or the reason why the item was rejected. */
export type ItemResult<T> = T | AppError;

/**
 * Returns an error that is the fault of one item, such as `INVALID_INPUT`.
 *
 * @throws Any other error, because a retry of the whole request may succeed.
 */
export const toItemRejection = (error: unknown): AppError => {
  const status = isAppError(error) ? getErrorDefinition(error.code).http : 500;
  if (!isAppError(error) || status >= 500 || status === 429 || error.code === 'CANCELLED') throw error;
  return error;
};

/** Calls `run` with the items that are not rejected, and puts its results in the positions of those items. */
export const mapAccepted = async <T, R>(
  items: readonly ItemResult<T>[],
  run: (accepted: readonly T[]) => Promise<readonly ItemResult<R>[]>,
): Promise<readonly ItemResult<R>[]> => {
  const accepted = items.filter((item): item is T => !(item instanceof AppError));
  const results = accepted.length === 0 ? [] : await run(accepted);
  let next = 0;
  return items.map((item) => (item instanceof AppError ? item : (results[next++] as ItemResult<R>)));
};

export const toItemError = (error: AppError): ItemError => {
  const { code, detail, hint, data = {} } = toProblem(error, '');
  return { code, message: detail, hint, data };
};
