/** The same function, which works only when an argument is another one (`Object.is`) than the last time. For what is pure, and whose result nobody changes. */
export const rememberLast = <Args extends readonly unknown[], Result>(
  compute: (...args: Args) => Result,
): ((...args: Args) => Result) => {
  let last: { readonly args: Args; readonly result: Result } | null = null;
  return (...args) => {
    if (last === null || last.args.some((one, at) => !Object.is(one, args[at])))
      last = { args, result: compute(...args) };
    return last.result;
  };
};

/** The same function, which works once for each object, for as long as that lives. */
export const rememberEach = <Of extends object, Result>(compute: (of: Of) => Result): ((of: Of) => Result) => {
  const known = new WeakMap<Of, Result>();
  return (of) => {
    const result = known.get(of) ?? compute(of);
    if (!known.has(of)) known.set(of, result);
    return result;
  };
};
