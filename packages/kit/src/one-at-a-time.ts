/** Runs what it is given one after the other, in order; a wait ends with its signal. What fails stops nobody behind it. */
export const createOneAtATime = () => {
  let last: Promise<unknown> = Promise.resolve();
  return <T>(run: () => Promise<T>, signal: AbortSignal): Promise<T> => {
    const mine = last.then(() => {
      signal.throwIfAborted();
      return run();
    });
    last = mine.catch(() => undefined);
    return mine;
  };
};
