import type { FieldChange, FieldPath } from '../api/manifests';
import { isRecord } from '../text/json';

/**
 * Lists the fields in which two JSON values differ. An undefined field equals an absent one. Objects are compared by
 * field, lists of objects by position, and other lists as a whole.
 *
 * @param path - The position of the two values, which starts the path of every change.
 */
export const compareValues = (from: unknown, to: unknown, path: FieldPath): FieldChange[] => {
  if (isEqual(from, to)) return [];
  const before = from ?? {};
  const after = to ?? {};
  if (isRecord(before) && isRecord(after))
    return Object.keys({ ...after, ...before }).flatMap((key) =>
      compareValues(getField(before, key), getField(after, key), [...path, key]),
    );
  if (!Array.isArray(from) || !Array.isArray(to) || ![...from, ...to].every(isRecord)) return [{ path, from, to }];
  return (from.length > to.length ? from : to).flatMap((_, index) =>
    index < from.length && index < to.length
      ? compareValues(from[index], to[index], [...path, index])
      : [{ path: [...path, index], from: from[index], to: to[index] }],
  );
};

/** A label can have the name of an inherited property, such as `constructor`. */
const getField = (object: Record<string, unknown>, key: string): unknown =>
  Object.hasOwn(object, key) ? object[key] : undefined;

const isEqual = (a: unknown, b: unknown): boolean => {
  if (a === b) return true;
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, index) => isEqual(item, b[index]));
  if (!isRecord(a) || !isRecord(b)) return false;
  return (
    Object.keys(a).every((key) => isEqual(a[key], b[key])) &&
    Object.keys(b).every((key) => b[key] === undefined || Object.hasOwn(a, key))
  );
};
