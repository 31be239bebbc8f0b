// For probes, where every failure is an expected answer. Both functions discard the error.

/** Resolves to true if the promise is fulfilled, and to false if it is rejected. */
export const succeeds = (promise: Promise<unknown>): Promise<boolean> =>
  promise.then(
    () => true,
    () => false,
  );

/** Returns the result of a synchronous function, or null if the function throws. */
export const tryOrNull = <T>(read: () => T): T | null => {
  try {
    return read();
  } catch {
    return null;
  }
};
