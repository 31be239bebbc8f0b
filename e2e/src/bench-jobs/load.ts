/** The loads: callers that enqueue for a time, each one after the other; and single jobs far apart, for the time until one is picked up. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Contender, type Payload, TEXT } from './contender';

export type Load =
  | { readonly kind: 'single'; readonly callers: number; readonly ms: number }
  | { readonly kind: 'bulk'; readonly callers: number; readonly ms: number; readonly each: number }
  | { readonly kind: 'count'; readonly jobs: number; readonly each: number; readonly callers: number }
  | { readonly kind: 'pick-up'; readonly jobs: number; readonly everyMs: number; readonly afterMs: number };

/** Runs a load to its end; `sent` hears how many jobs were taken for good. */
export const runLoad = async (
  queue: Pick<Contender, 'one' | 'many'>,
  load: Load,
  sent: (jobs: number) => void,
): Promise<void> => {
  if (load.kind === 'pick-up') {
    await sleep(load.afterMs);
    for (let at = 0; at < load.jobs; at += 1) {
      await Promise.all([queue.one(newPayload()), sleep(load.everyMs)]);
      sent(1);
    }
    return;
  }
  const goesOn = untilOf(load);
  const each = load.kind === 'single' ? 1 : load.each;
  const call = async (): Promise<void> => {
    while (goesOn()) {
      if (load.kind === 'single') await queue.one(newPayload());
      else await queue.many(Array.from({ length: each }, newPayload));
      sent(each);
    }
  };
  await Promise.all(Array.from({ length: load.callers }, call));
};

/** Asked before each call; whether there is to be one more. */
const untilOf = (load: Exclude<Load, { kind: 'pick-up' }>): (() => boolean) => {
  if (load.kind === 'count') {
    let left = load.jobs;
    return () => {
      left -= load.each;
      return left + load.each > 0;
    };
  }
  const endsAt = performance.now() + load.ms;
  return () => performance.now() < endsAt;
};

/** All processes of the benchmark run on one machine: its wall clock tells them all the same, to a fraction of a millisecond. */
export const preciseNow = (): number => performance.timeOrigin + performance.now();
const newPayload = (): Payload => ({ at: preciseNow(), text: TEXT });
