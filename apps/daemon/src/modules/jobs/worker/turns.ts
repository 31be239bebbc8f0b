/** Writers of one replica that share lanes: a lane has one transaction under way at a time. */
import { AppError } from '@quorate/core/errors/app-error';
import type { Lane } from '../store/lane';

/** One after the other on one lane. */
export const createTurns = (lane: Lane) => {
  let last: Promise<unknown> = Promise.resolve();
  return <T>(work: (lane: Lane) => Promise<T>): Promise<T> => {
    const mine = last.then(() => work(lane));
    last = mine.catch(() => undefined);
    return mine;
  };
};

/** One write at a time on each lane, callers spread over all. */
export const createSpreadTurns = (lanes: readonly Lane[]) => {
  const turns = lanes.map(createTurns);
  let at = 0;
  return <T>(work: (lane: Lane) => Promise<T>): Promise<T> => {
    at = (at + 1) % turns.length;
    const turn = turns[at];
    if (turn === undefined) throw new AppError('INTERNAL', { message: 'the job queue has no writer available' });
    return turn(work);
  };
};
