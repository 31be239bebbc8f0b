/** Lets several callers share channels, which allow only one transaction in flight at a time. */
import { AppError } from '@quorate/core/errors/app-error';
import type { WriteChannel } from './write-channel';

/** Creates a mutex for a channel. The returned function runs each caller's work in order. */
export const createChannelMutex = (channel: WriteChannel) => {
  let last: Promise<unknown> = Promise.resolve();
  return <T>(work: (channel: WriteChannel) => Promise<T>): Promise<T> => {
    const result = last.then(() => work(channel));
    last = result.catch(() => undefined);
    return result;
  };
};

/** Like `createChannelMutex`, but distributes the callers over several channels in round-robin order. */
export const createChannelPool = (channels: readonly WriteChannel[]) => {
  const mutexes = channels.map(createChannelMutex);
  let index = 0;
  return <T>(work: (channel: WriteChannel) => Promise<T>): Promise<T> => {
    index = (index + 1) % mutexes.length;
    const withChannel = mutexes[index];
    if (withChannel === undefined) throw new AppError('INTERNAL', { message: 'the job queue has no writer available' });
    return withChannel(work);
  };
};
