import { type ApiFailure, readFailure } from '../../lib/api-failure';

/** Calls that are under way at once. */
const AT_ONCE = 4;

/** Does it to each, a few at a time, and tells what became of each; null: it was done. Once the signal aborts none is begun, and those under way end. */
export const runBulk = async <Item>(
  items: readonly Item[],
  {
    run,
    onEach,
    signal,
  }: {
    readonly run: (item: Item) => Promise<unknown>;
    readonly onEach: (item: Item, failure: ApiFailure | null) => void;
    readonly signal: AbortSignal;
  },
): Promise<void> => {
  const waiting = items.values();
  const work = async (): Promise<void> => {
    for (const item of waiting) {
      if (signal.aborted) return;
      onEach(item, await run(item).then(() => null, readFailure));
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
};
