/** Lets several callers share lanes, which allow only one transaction in flight at a time. */
import { AppError } from '@quorate/core/errors/app-error';
import type { Lane } from './lane';

/** Creates a mutex for a lane. The returned function runs each caller's work in order. */
export const createLaneMutex = (lane: Lane) => {
  let last: Promise<unknown> = Promise.resolve();
  return <T>(work: (lane: Lane) => Promise<T>): Promise<T> => {
    const result = last.then(() => work(lane));
    last = result.catch(() => undefined);
    return result;
  };
};

/** Like `createLaneMutex`, but distributes the callers over several lanes in round-robin order. */
export const createLanePool = (lanes: readonly Lane[]) => {
  const mutexes = lanes.map(createLaneMutex);
  let index = 0;
  return <T>(work: (lane: Lane) => Promise<T>): Promise<T> => {
    index = (index + 1) % mutexes.length;
    const withLane = mutexes[index];
    if (withLane === undefined) throw new AppError('INTERNAL', { message: 'the job queue has no writer available' });
    return withLane(work);
  };
};
