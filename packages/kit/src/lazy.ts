// Helpers that defer a computation until its result is first needed.

/** Returns a function that computes a value on its first call and returns the cached value afterward. */
export const lazy = <T>(create: () => T): (() => T) => {
  let cached: { readonly value: T } | null = null;
  return () => {
    cached ??= { value: create() };
    return cached.value;
  };
};

/**
 * Returns a function that computes a value once per key object. The value is cached for as long as the key is alive, so
 * keys must be immutable.
 */
export const lazyPerKey = <K extends object, T extends object>(create: (key: K) => T): ((key: K) => T) => {
  const cached = new WeakMap<K, T>();
  return (key) => {
    const value = cached.get(key) ?? create(key);
    cached.set(key, value);
    return value;
  };
};
