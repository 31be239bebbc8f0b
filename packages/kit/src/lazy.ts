/** A value that is made when it is first asked for, and once: for what is always the same and not needed by every start. */
export const lazy = <T>(make: () => T): (() => T) => {
  let made: { readonly value: T } | null = null;
  return () => {
    made ??= { value: make() };
    return made.value;
  };
};

/** The same for each object that is given, for as long as that lives: for what many make of one value that never changes. */
export const lazyFor = <K extends object, T extends object>(make: (of: K) => T): ((of: K) => T) => {
  const made = new WeakMap<K, T>();
  return (of) => {
    const value = made.get(of) ?? make(of);
    made.set(of, value);
    return value;
  };
};
