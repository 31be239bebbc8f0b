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

/**
 * Returns a function that runs `work` and resolves with its result. Runs never overlap, and each starts after the call
 * that it serves. All callers that arrive during a run share the next run.
 */
export const shareNextRun = <T>(work: () => Promise<T>): (() => Promise<T>) => {
  let previous: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | null = null;
  return () => {
    next ??= previous.then(() => {
      next = null;
      return work();
    });
    previous = next.catch(() => undefined);
    return next;
  };
};
