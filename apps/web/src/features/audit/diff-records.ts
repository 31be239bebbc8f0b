/** What a change made of a record, field by field. Pure. */
export type FieldChange = {
  /** "uses.limit"; empty for a record that is no object. */
  readonly path: string;
  readonly kind: 'added' | 'removed' | 'changed' | 'same';
  readonly before: string | null;
  readonly after: string | null;
};

/** From the JSON texts of an audit entry; null stands for "there was none". Changed fields first, each in the order of its record. */
export const diffRecords = (before: string | null, after: string | null): readonly FieldChange[] => {
  const left = flatten(before);
  const right = flatten(after);
  const paths = [...new Set([...left.keys(), ...right.keys()])];
  const changes = paths.map((path): FieldChange => {
    const was = left.get(path) ?? null;
    const is = right.get(path) ?? null;
    return {
      path,
      kind: was === is ? 'same' : was === null ? 'added' : is === null ? 'removed' : 'changed',
      before: was,
      after: is,
    };
  });
  return [...changes.filter(({ kind }) => kind !== 'same'), ...changes.filter(({ kind }) => kind === 'same')];
};

/** Leaves by path, as text; a text stands without quotes. What is not JSON stands as it is. */
const flatten = (json: string | null): ReadonlyMap<string, string> => {
  const leaves = new Map<string, string>();
  if (json === null) return leaves;
  const visit = (value: unknown, path: string): void => {
    const isBranch = typeof value === 'object' && value !== null && Object.keys(value).length > 0;
    if (!isBranch) leaves.set(path, typeof value === 'string' ? value : JSON.stringify(value));
    else for (const [name, child] of Object.entries(value)) visit(child, path === '' ? name : `${path}.${name}`);
  };
  visit(parse(json), '');
  return leaves;
};

const parse = (json: string): unknown => {
  try {
    return JSON.parse(json);
  } catch {
    return json;
  }
};

/** JSON text in lines, for people; what is not JSON stands as it is. */
export const prettyJson = (json: string): string => {
  const value = parse(json);
  return typeof value === 'string' ? value : JSON.stringify(value, null, 2);
};
