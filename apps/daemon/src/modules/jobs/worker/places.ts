/** The places of a worker: taken before a claim is sent, so that no limit is ever exceeded, whichever way jobs come. */
import type { AnyJobKind } from '../job-kind';

/** Jobs whose ends are not written yet make room for others, up to so many times the concurrency with those that run. */
const HELD_TIMES = 3;

type Sort = { readonly queue: string; readonly kind: string };

/** A place of the worker is free when the handler has ended; one of a queue or a kind, when that is written. */
export const createPlaces = (concurrency: number, kinds: ReadonlyMap<string, Pick<AnyJobKind, 'concurrency'>>) => {
  const byQueue = new Map<string, number>();
  const byKind = new Map<string, number>();
  let active = 0;
  let held = 0;
  const hold = ({ queue, kind }: Sort, by: number): void => {
    held += by;
    byQueue.set(queue, (byQueue.get(queue) ?? 0) + by);
    byKind.set(kind, (byKind.get(kind) ?? 0) + by);
  };
  return {
    free: (): number => Math.min(concurrency - active, HELD_TIMES * concurrency - held),
    active: (): number => active,
    held: (): number => held,
    usedBy: (queue: string): number => byQueue.get(queue) ?? 0,
    roomOfKind: (kind: string): number =>
      (kinds.get(kind)?.concurrency ?? Number.POSITIVE_INFINITY) - (byKind.get(kind) ?? 0),
    /** Fewer than none gives them back. */
    take: (sort: Sort, count: number): void => {
      active += count;
      hold(sort, count);
    },
    ended: (): void => {
      active -= 1;
    },
    written: (sort: Sort): void => hold(sort, -1),
  };
};
export type Places = ReturnType<typeof createPlaces>;
