// Memoization of pure functions. Callers share the cached results and must not modify them.

/** Wraps a pure function so that it runs again only if an argument differs (`Object.is`) from the previous call. */
export const memoizeLast = <Args extends readonly unknown[], Result>(
  compute: (...args: Args) => Result,
): ((...args: Args) => Result) => {
  let last: { readonly args: Args; readonly result: Result } | null = null;
  return (...args) => {
    if (last === null || last.args.some((arg, index) => !Object.is(arg, args[index])))
      last = { args, result: compute(...args) };
    return last.result;
  };
};

/** Wraps a pure function so that it runs once per argument object. A result is cached while that object is alive. */
export const memoizeByObject = <Key extends object, Result>(compute: (key: Key) => Result): ((key: Key) => Result) => {
  const cache = new WeakMap<Key, Result>();
  return (key) => {
    const result = cache.get(key) ?? compute(key);
    if (!cache.has(key)) cache.set(key, result);
    return result;
  };
};
