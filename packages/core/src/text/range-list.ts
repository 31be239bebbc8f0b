/** Lists of numbers and ranges as text, such as `10,100-199`. */
import * as z from 'zod';

/** Returns the schema of a list of numbers from 1 to `max`. The list may be empty. */
export const rangeListSchema = (max: number, example: string) => {
  const isRange = (range: string): boolean => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return /^\d+(-\d+)?$/.test(range) && first >= 1 && first <= last && last <= max;
  };
  const message = `must be numbers or ranges from 1 to ${max}, separated by commas, such as "${example}"`;
  const text = z
    .string(message)
    .max(1_024)
    .overwrite((list) =>
      list
        .split(',')
        .map((range) => range.trim())
        .join(),
    )
    .refine((list) => list === '' || list.split(',').every(isRange), message);
  // YAML reads a list that has only one entry as a number.
  return z.preprocess((value: string | number) => (typeof value === 'number' ? String(value) : value), text);
};

/** Returns the entries of a valid list. A single number is a range with equal bounds. */
export const parseRangeList = (list: string): { readonly first: number; readonly last: number }[] =>
  (list === '' ? [] : list.split(',')).map((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return { first, last };
  });
