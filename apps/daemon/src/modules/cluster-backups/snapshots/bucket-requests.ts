/** Runs the requests of operations that touch every object of a bucket. */
import pMap from 'p-map';

/** Each request is small, so the duration of the whole operation depends mostly on the store's latency. */
const CONCURRENT_REQUESTS = 16;

/** Calls `run` for each item, in order. After a failure, waits for the running calls and throws the first error. */
export const forEachConcurrently = async <T>(items: readonly T[], run: (item: T) => Promise<void>): Promise<void> => {
  const errors: unknown[] = [];
  const runUnlessFailed = async (item: T): Promise<void> => {
    if (errors.length === 0) await run(item).catch((error: unknown) => errors.push(error));
  };
  await pMap(items, runUnlessFailed, { concurrency: CONCURRENT_REQUESTS });
  if (errors.length > 0) throw errors[0];
};
