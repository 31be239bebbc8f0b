import pMap from 'p-map';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';

/** The default maximum number of concurrent calls. */
const CONCURRENCY = 4;

/**
 * Calls `run` for each item with limited concurrency, and reports each result to `onEach` (null on success). After the
 * signal aborts, no new calls start, but calls in progress finish.
 */
export const runBulk = async <Item>(
  items: readonly Item[],
  {
    run,
    onEach,
    signal,
    concurrency = CONCURRENCY,
  }: {
    readonly run: (item: Item) => Promise<unknown>;
    readonly onEach: (item: Item, failure: ApiFailure | null) => void;
    readonly signal: AbortSignal;
    readonly concurrency?: number | undefined;
  },
): Promise<void> => {
  const runItem = async (item: Item): Promise<void> => {
    if (!signal.aborted) onEach(item, await run(item).then(() => null, toApiFailure));
  };
  await pMap(items, runItem, { concurrency });
};
