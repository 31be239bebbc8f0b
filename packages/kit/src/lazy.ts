/** A value that is made when it is first asked for, and once: for what is always the same and not needed by every start. */
export const lazy = <T>(make: () => T): (() => T) => {
  let made: { readonly value: T } | null = null;
  return () => {
    made ??= { value: make() };
    return made.value;
  };
};

/** These functions of something that is loaded when one of them is first called. */
export const onceLoaded = <T extends Record<K, (...given: never[]) => Promise<unknown>>, K extends string>(load: () => Promise<T>, names: readonly K[]) =>
  Object.fromEntries(names.map((name) => [name, async (...given: never[]) => (await load())[name](...given)])) as Pick<T, K>;

/** The same for each object that is given, for as long as that lives: for what many make of one value that never changes. */
export const lazyFor = <K extends object, T extends object>(make: (of: K) => T): ((of: K) => T) => {
  const made = new WeakMap<K, T>();
  return (of) => {
    const value = made.get(of) ?? make(of);
    made.set(of, value);
    return value;
  };
};
