// Immutable helpers for nested objects that are addressed by dotted keys, such as `etcd.peer_url`.

/** A nested object, such as a configuration before validation. */
export type Tree = Record<string, unknown>;

/** Returns whether `value` is an object and not an array. */
export const isTree = (value: unknown): value is Tree =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Returns the value at a dotted key, or undefined if the key or one of its parents is missing. */
export const getAt = (tree: Tree, key: string): unknown => {
  let current: unknown = tree;
  for (const name of key.split('.')) {
    if (!isTree(current) || !Object.hasOwn(current, name)) return undefined;
    current = current[name];
  }
  return current;
};

/** Returns a copy with `value` at a dotted key. A parent that is not an object is replaced with one. */
export const withValue = (tree: Tree, key: string, value: unknown): Tree => {
  const [name = '', ...rest] = key.split('.');
  if (rest.length === 0) return { ...tree, [name]: value };
  const child = tree[name];
  return { ...tree, [name]: withValue(isTree(child) ? child : {}, rest.join('.'), value) };
};

/** Returns the tree without the dotted key. The input is not modified. */
export const without = (tree: Tree, key: string): Tree => {
  const [name = '', ...rest] = key.split('.');
  if (!Object.hasOwn(tree, name)) return tree;
  const { [name]: child, ...others } = tree;
  if (rest.length === 0) return others;
  return isTree(child) ? { ...tree, [name]: without(child, rest.join('.')) } : tree;
};

/** Returns all dotted keys of a tree, including groups. Parents come before their children. */
export const listKeys = (tree: Tree, prefix = ''): string[] =>
  Object.entries(tree).flatMap(([name, value]) => {
    const key = prefix === '' ? name : `${prefix}.${name}`;
    return isTree(value) ? [key, ...listKeys(value, key)] : [key];
  });
