// Compares the before and after values of an audit log entry for display.

export type FieldChange = {
  /** The field's path, such as "uses.limit". It is empty if the record is not an object. */
  readonly path: string;
  readonly kind: 'added' | 'removed' | 'changed' | 'same';
  readonly before: string | null;
  readonly after: string | null;
};

/**
 * Compares two JSON texts field by field. Null means that the record did not exist. Changed fields come first, and
 * otherwise the records' field order is kept.
 */
export const diffRecords = (before: string | null, after: string | null): readonly FieldChange[] => {
  const oldFields = flatten(before);
  const newFields = flatten(after);
  const paths = [...new Set([...oldFields.keys(), ...newFields.keys()])];
  const changes = paths.map((path): FieldChange => {
    const oldValue = oldFields.get(path) ?? null;
    const newValue = newFields.get(path) ?? null;
    return {
      path,
      kind: classifyChange(oldValue, newValue),
      before: oldValue,
      after: newValue,
    };
  });
  return [...changes.filter(({ kind }) => kind !== 'same'), ...changes.filter(({ kind }) => kind === 'same')];
};

/**
 * Maps the path of each leaf value to its text. Strings are not quoted, and invalid JSON is treated as a single string.
 */
const flatten = (json: string | null): ReadonlyMap<string, string> => {
  const leaves = new Map<string, string>();
  if (json === null) return leaves;
  const visit = (value: unknown, path: string): void => {
    const isBranch = typeof value === 'object' && value !== null && Object.keys(value).length > 0;
    if (!isBranch) leaves.set(path, typeof value === 'string' ? value : JSON.stringify(value));
    else for (const [name, child] of Object.entries(value)) visit(child, path === '' ? name : `${path}.${name}`);
  };
  visit(parseOrKeep(json), '');
  return leaves;
};

const classifyChange = (before: string | null, after: string | null): FieldChange['kind'] => {
  if (before === after) return 'same';
  if (before === null) return 'added';
  return after === null ? 'removed' : 'changed';
};

const parseOrKeep = (json: string): unknown => {
  try {
    return JSON.parse(json);
  } catch {
    return json;
  }
};

/** Formats a JSON text with indentation. Invalid JSON is returned unchanged. */
export const prettyJson = (json: string): string => {
  const value = parseOrKeep(json);
  return typeof value === 'string' ? value : JSON.stringify(value, null, 2);
};
