/** Two versions of a record side by side, field by field. */

/** `before` or `after` undefined: the field is not there. */
export type FieldChange = { readonly field: string; readonly before: unknown; readonly after: unknown };

/** The fields that differ, in the order in which they stand; "." leads into objects. Lists are compared as a whole, and so is what lies very deep. */
export const compareFields = (before: unknown, after: unknown): FieldChange[] => compareAt('', { before, after }, 0);

const MAX_DEPTH = 12;

const compareAt = (
  field: string,
  { before, after }: { readonly before: unknown; readonly after: unknown },
  depth: number,
): FieldChange[] => {
  if (isSame(before, after)) return [];
  if (depth >= MAX_DEPTH || !isObject(before) || !isObject(after)) return [{ field, before, after }];
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
  return names.flatMap((name) =>
    compareAt(field === '' ? name : `${field}.${name}`, { before: before[name], after: after[name] }, depth + 1),
  );
};

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** The same JSON, whatever the order of its fields. */
const isSame = (one: unknown, other: unknown): boolean => {
  if (one === other) return true;
  if (Array.isArray(one) && Array.isArray(other))
    return one.length === other.length && one.every((item, at) => isSame(item, other[at]));
  if (!isObject(one) || !isObject(other)) return false;
  const names = Object.keys(one);
  return (
    names.length === Object.keys(other).length &&
    names.every((name) => Object.hasOwn(other, name) && isSame(one[name], other[name]))
  );
};
