/** One bound for everything that comes from outside and everything that is stored: who reads it, here or elsewhere, follows lists and objects by recursion. */
import { AppError } from '../errors/app-error';

/** Lists and objects within each other: `{"a":[1]}` has two levels. */
export const DEPTH_MAX = 64;

/** True for more than `DEPTH_MAX` levels. It looks no deeper than that: nothing is too deep for it. */
export const isTooDeep = (value: unknown): boolean => hasMoreLevels(value, DEPTH_MAX);

const hasMoreLevels = (value: unknown, levels: number): boolean => {
  if (typeof value !== 'object' || value === null) return false;
  if (levels === 0) return true;
  const items = Array.isArray(value) ? value : Object.values(value);
  for (let at = 0; at < items.length; at += 1) if (hasMoreLevels(items[at], levels - 1)) return true;
  return false;
};

/** What is said of it, by whoever takes something in. */
export const tooDeep = (): AppError =>
  new AppError('INPUT_TOO_DEEP', {
    message: `the input is nested more than ${DEPTH_MAX} levels deep`,
    data: { levels: DEPTH_MAX },
  });
