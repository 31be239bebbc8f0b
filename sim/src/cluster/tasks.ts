/** Reads the task log of a simulated cluster. */

import { describeTaskProgress, type Task } from '@quorate/core/api/tasks';
import { until } from '../scenario';
import { hasCode } from './api';
import type { Cluster } from './cluster';

/** Returns the latest operation of a kind, or undefined. Throws without quorum. */
export const findOperation = async ({ api }: Cluster, kind: string): Promise<Task | undefined> => {
  try {
    return await api.tasks.get.query({ id: kind });
  } catch (error) {
    if (hasCode('NOT_FOUND')(error)) return undefined;
    throw error;
  }
};

/** Waits until an operation, or the latest one of a kind, is in a state, and returns it. */
export const untilTask = (
  { api }: Cluster,
  { id, state }: Pick<Task, 'id' | 'state'>,
  withinMs?: number,
): Promise<Task> => {
  const find = async () => {
    const task = await api.tasks.get.query({ id });
    if (task.state !== state) throw new Error(`${task.state}: ${describeTaskProgress(task)}`);
    return task;
  };
  return until(`${id} is ${state}`, find, withinMs);
};
