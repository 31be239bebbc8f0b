/**
 * Computes and applies the difference between two JSON values. Replicas use it to send a node only what has changed in
 * its network state. Unlike common JSON Patch libraries, it skips shared objects, and describes an insertion into a
 * long sorted list as one edit.
 */
import { z } from 'zod';

/** The edits of a patch are applied in order. `splice` edits the array at `path`, and `set` replaces the value. */
export const PatchSchema = z.array(
  z.object({
    path: z.array(z.union([z.string(), z.number().int().min(0)])).max(16),
    set: z.unknown().optional(),
    splice: z.object({ start: z.number().int(), count: z.number().int(), items: z.array(z.unknown()) }).optional(),
  }),
);
export type Patch = z.infer<typeof PatchSchema>;
type Edit = Patch[number];
type Diff = (before: unknown, after: unknown) => Patch;

/**
 * Returns a function that computes the patch from one value to another. Equal values give an empty patch. The function
 * remembers its results, so a part that many values share is compared once. Values must not be modified.
 */
export const createDiffer = (): Diff => {
  const results = new WeakMap<object, WeakMap<object, Patch>>();
  const diff: Diff = (before, after) => {
    if (before === after) return [];
    if (!isContainer(before) || !isContainer(after) || Array.isArray(before) !== Array.isArray(after))
      return [{ path: [], set: after }];
    if (!Array.isArray(before) || !Array.isArray(after))
      return Object.keys({ ...before, ...after }).flatMap((key) => nest(key, diff(before[key], after[key])));
    const known = results.get(after) ?? new WeakMap<object, Patch>();
    const patch = known.get(before) ?? diffArrays(before, after, diff);
    results.set(after, known.set(before, patch));
    return patch;
  };
  return diff;
};

/** Returns the patched value without modifying `value`. The caller must validate the result. */
export const applyPatch = (value: unknown, patch: Patch): unknown => patch.reduce(applyEdit, value);

const isContainer = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

const nest = (key: string | number, patch: Patch): Patch =>
  patch.map((edit) => ({ ...edit, path: [key, ...edit.path] }));

/** Items with the same key are compared recursively, and the other items are added or removed. */
const diffArrays = (before: readonly unknown[], after: readonly unknown[], diff: Diff): Patch => {
  if (before.length === after.length && before.every((item, index) => item === after[index])) return [];
  const patch: Patch = [];
  const oldKeys = before.map(getItemKey);
  const newKeys = after.map(getItemKey);
  const oldPositions = new Map(oldKeys.map((key, position) => [key, position]));
  let oldStart = 0;
  for (let start = 0; start <= after.length; ) {
    // Find the next item that both arrays have. Everything before it was added or removed.
    let end = start;
    while (end < after.length && (oldPositions.get(newKeys[end]) ?? -1) < oldStart) end += 1;
    const oldEnd = end < after.length ? oldKeys.indexOf(newKeys[end], oldStart) : before.length;
    if (end > start || oldEnd > oldStart)
      patch.push({ path: [], splice: { start, count: oldEnd - oldStart, items: after.slice(start, end) } });
    for (const edit of nest(end, diff(before[oldEnd], after[end]))) patch.push(edit);
    start = end + 1;
    oldStart = oldEnd + 1;
  }
  return patch;
};

/** An object is identified by its first field. A poor key makes a patch larger, but never wrong. */
const getItemKey = (item: unknown): unknown => {
  const key = isContainer(item) ? Object.values(item)[0] : item;
  return isContainer(key) ? null : key;
};

const applyEdit = (value: unknown, edit: Edit): unknown => {
  const [key, ...path] = edit.path;
  if (key === undefined) {
    if (edit.splice === undefined || !Array.isArray(value)) return edit.set;
    const { start, count, items } = edit.splice;
    return value.slice(0, start).concat(items, value.slice(start + count));
  }
  if (Array.isArray(value))
    return value.map((item, index) => (index === key ? applyEdit(item, { ...edit, path }) : item));
  return isContainer(value) ? { ...value, [key]: applyEdit(value[key], { ...edit, path }) } : value;
};
