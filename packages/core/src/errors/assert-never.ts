/** Marks a branch as unreachable after an exhaustive check. An unhandled union member causes a compile error here. */
export const assertNever = (value: never): never => {
  throw new Error(`unhandled case: ${JSON.stringify(value)}`);
};
