/** Runs the requests of operations that touch every object of a bucket. */

/** Each request is small, so the duration of the whole operation depends mostly on the store's latency. */
const CONCURRENT_REQUESTS = 16;

/** Calls `run` for each item, in order. After a failure, waits for the running calls and throws the first error. */
export const forEachConcurrently = async <T>(items: readonly T[], run: (item: T) => Promise<void>): Promise<void> => {
  const remaining = items.values();
  const errors: unknown[] = [];
  const work = async (): Promise<void> => {
    for (const item of remaining) {
      await run(item).catch((error: unknown) => errors.push(error));
      if (errors.length > 0) return;
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, work));
  if (errors.length > 0) throw errors[0];
};
