/**
 * Creates a function that runs async tasks one at a time, in the order of the calls. A failed task does not affect
 * later tasks. If a task's signal has aborted when the task is due, the task is skipped and its promise rejects with
 * the abort reason.
 */
export const createMutex = () => {
  let tail: Promise<unknown> = Promise.resolve();
  return <T>(run: () => Promise<T>, signal: AbortSignal): Promise<T> => {
    const result = tail.then(() => {
      signal.throwIfAborted();
      return run();
    });
    tail = result.catch(() => undefined);
    return result;
  };
};
