/** Limits the load that the backup jobs of one replica put on each node. */
import { raceAbort } from '@quorate/kit/abort';
import { createMutex } from '@quorate/kit/mutex';
import type { JobRun } from '../../jobs/job-kind';

/** Creates a function that runs one task at a time for each node. A canceled job stops waiting immediately. */
export const createNodeQueue = (activity: string) => {
  const mutexes = new Map<string, ReturnType<typeof createMutex>>();
  return async <T>(
    node: string,
    { progress, signal }: Pick<JobRun, 'progress' | 'signal'>,
    task: () => Promise<T>,
  ): Promise<T> => {
    const mutex = mutexes.get(node) ?? createMutex();
    mutexes.set(node, mutex);
    progress({ percent: null, message: `waiting to start the ${activity} on node ${node}` });
    let running: Promise<T> | undefined;
    const start = (): Promise<T> => {
      running = task();
      return running;
    };
    // A task that has started gets the time to clean up.
    return raceAbort(mutex(start, signal), signal).catch((error: unknown) => running ?? Promise.reject(error));
  };
};
export type NodeQueue = ReturnType<typeof createNodeQueue>;
