/**
 * Tracks the capacity of a built-in worker. Capacity is reserved before a claim is sent, so the concurrency limits of
 * the worker, its queues and its kinds are never exceeded.
 */
import type { AnyJobKind } from '../job-kind';

/** Running jobs and jobs with unwritten outcomes together may not exceed this multiple of the concurrency. */
const MAX_HELD_FACTOR = 3;

type JobType = { readonly queue: string; readonly kind: string };

/**
 * Creates the tracker. Worker capacity is freed when a handler returns (`onJobFinished`). Queue and kind capacity is
 * freed when the outcome is stored (`written`).
 */
export const createCapacity = (concurrency: number, kinds: ReadonlyMap<string, Pick<AnyJobKind, 'concurrency'>>) => {
  const byQueue = new Map<string, number>();
  const byKind = new Map<string, number>();
  let active = 0;
  let reserved = 0;
  const adjustHeld = ({ queue, kind }: JobType, delta: number): void => {
    reserved += delta;
    byQueue.set(queue, (byQueue.get(queue) ?? 0) + delta);
    byKind.set(kind, (byKind.get(kind) ?? 0) + delta);
  };
  return {
    free: (): number => Math.min(concurrency - active, MAX_HELD_FACTOR * concurrency - reserved),
    active: (): number => active,
    held: (): number => reserved,
    usedBy: (queue: string): number => byQueue.get(queue) ?? 0,
    capacityOfKind: (kind: string): number =>
      (kinds.get(kind)?.concurrency ?? Number.POSITIVE_INFINITY) - (byKind.get(kind) ?? 0),
    /** Reserves capacity for `count` jobs. A negative count releases the reservation. */
    reserve: (job: JobType, count: number): void => {
      active += count;
      adjustHeld(job, count);
    },
    onJobFinished: (): void => {
      active -= 1;
    },
    written: (job: JobType): void => adjustHeld(job, -1),
  };
};
export type WorkerCapacity = ReturnType<typeof createCapacity>;
