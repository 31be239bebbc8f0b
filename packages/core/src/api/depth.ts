/**
 * The nesting limit for all external input and stored records. Code that reads these values, in Quorate or in its
 * clients, traverses them recursively, so unlimited nesting could overflow the stack.
 */
import { AppError } from '../errors/app-error';

/** The maximum nesting depth of arrays and objects. For example, `{"a":[1]}` has a depth of two. */
export const DEPTH_MAX = 64;

/**
 * Returns true if the value is nested more than `DEPTH_MAX` levels deep. The check stops at that depth, so it is safe
 * for any input.
 */
export const isTooDeep = (value: unknown): boolean => exceedsDepth(value, DEPTH_MAX);

const exceedsDepth = (value: unknown, levels: number): boolean => {
  if (typeof value !== 'object' || value === null) return false;
  if (levels === 0) return true;
  const items = Array.isArray(value) ? value : Object.values(value);
  for (let index = 0; index < items.length; index += 1) if (exceedsDepth(items[index], levels - 1)) return true;
  return false;
};

/**
 * Counts the items and fields of a JSON value at all levels. It is safe for any input.
 *
 * @param limit - Counting stops soon after this number is exceeded.
 * @param opaqueFields - The names of the fields whose content is not counted.
 */
export const countValues = (root: unknown, limit: number, opaqueFields: readonly string[] = []): number => {
  const pending = [root];
  let count = 0;
  while (pending.length > 0) {
    const value = pending.pop();
    if (typeof value !== 'object' || value === null) continue;
    const keys = Array.isArray(value) ? null : Object.keys(value);
    count += (keys ?? (value as unknown[])).length;
    if (count > limit) break;
    if (keys === null) for (const item of value as unknown[]) pending.push(item);
    else for (const key of keys) if (!opaqueFields.includes(key)) pending.push(Reflect.get(value, key));
  }
  return count;
};

/** Creates the `INPUT_TOO_DEEP` error with which callers reject such input. */
export const createTooDeepError = (): AppError =>
  new AppError('INPUT_TOO_DEEP', {
    message: `the input is nested more than ${DEPTH_MAX} levels deep`,
    data: { levels: DEPTH_MAX },
  });
