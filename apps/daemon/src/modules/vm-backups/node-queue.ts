/** Limits the load that the backup jobs of one replica put on each node. */
import { createFairQueue, type FairQueue } from '@quorate/kit/fair-queue';
import type { JobRun } from '../jobs/job-kind';

/**
 * Creates a function that runs one task at a time for each node. The projects take turns, and a canceled job stops
 * waiting immediately.
 */
export const createNodeQueue = (activity: string) => {
  const queues = new Map<string, FairQueue>();
  return async <T>(
    { node, project }: { readonly node: string; readonly project: string },
    { progress, signal }: Pick<JobRun, 'progress' | 'signal'>,
    task: () => Promise<T>,
  ): Promise<T> => {
    const queue = queues.get(node) ?? createFairQueue(1);
    queues.set(node, queue);
    progress({ percent: null, message: `waiting to start the ${activity} on host ${node}` });
    const release = await queue.acquire(project, { signal });
    try {
      return await task();
    } finally {
      release();
    }
  };
};
export type NodeQueue = ReturnType<typeof createNodeQueue>;
