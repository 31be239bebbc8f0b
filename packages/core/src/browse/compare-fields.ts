/** Compares two versions of a stored record field by field, for browsing backups and planning record restores. */

import { isRecord } from '../text/json';

/** A field that differs. `before` or `after` is undefined if the field does not exist in that version. */
export type FieldChange = { readonly field: string; readonly before: unknown; readonly after: unknown };

/**
 * Returns the fields that differ, in their original order, with dotted paths for nested fields. Arrays, and objects
 * nested deeper than `MAX_DEPTH`, are compared as a whole.
 */
export const compareFields = (before: unknown, after: unknown): FieldChange[] => compareAt('', { before, after }, 0);

const MAX_DEPTH = 12;

const compareAt = (
  field: string,
  { before, after }: { readonly before: unknown; readonly after: unknown },
  depth: number,
): FieldChange[] => {
  if (isDeepEqual(before, after)) return [];
  if (depth >= MAX_DEPTH || !isRecord(before) || !isRecord(after)) return [{ field, before, after }];
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
  return names.flatMap((name) =>
    compareAt(field === '' ? name : `${field}.${name}`, { before: before[name], after: after[name] }, depth + 1),
  );
};

/** Returns true if two JSON values are deeply equal, ignoring the order of object fields. */
const isDeepEqual = (a: unknown, b: unknown): boolean => {
  if (a === b) return true;
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, index) => isDeepEqual(item, b[index]));
  if (!isRecord(a) || !isRecord(b)) return false;
  const names = Object.keys(a);
  return (
    names.length === Object.keys(b).length &&
    names.every((name) => Object.hasOwn(b, name) && isDeepEqual(a[name], b[name]))
  );
};
