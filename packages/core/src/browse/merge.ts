/**
 * Joins two sorted, paged streams of records by key, in order to compare two snapshots. Only one page of each stream is
 * held in memory.
 */
import { compareKeys } from './key-order';

type Keyed = { readonly key: string };
export type Pair<T> = { readonly key: string; readonly before: T | null; readonly after: T | null };

/**
 * Yields batches of pairs in key order. A pair's `before` or `after` is null if that stream does not have the key.
 *
 * Both streams must be sorted by key, and may contain empty pages. Both are closed when the consumer stops iterating.
 */
export async function* mergeSorted<T extends Keyed>(
  before: AsyncIterable<readonly T[]>,
  after: AsyncIterable<readonly T[]>,
): AsyncGenerator<readonly Pair<T>[], void, void> {
  const left = createReader(before);
  const right = createReader(after);
  try {
    for (;;) {
      await Promise.all([left.fill(), right.fill()]);
      if (left.isDone() && right.isDone()) return;
      yield takePairs(left, right);
    }
  } finally {
    await Promise.all([left.end(), right.end()]);
  }
}

type Reader<T> = ReturnType<typeof createReader<T>>;

const createReader = <T>(source: AsyncIterable<readonly T[]>) => {
  const pages = source[Symbol.asyncIterator]();
  let page: readonly T[] = [];
  let position = 0;
  let isDone = false;
  return {
    /** Reads pages until an item is available or the stream has ended. */
    fill: async (): Promise<void> => {
      while (!isDone && position >= page.length) {
        const next = await pages.next();
        page = next.done === true ? [] : next.value;
        position = 0;
        isDone = next.done === true;
      }
    },
    peek: (): T | undefined => page[position],
    take: (): T | null => page[position++] ?? null,
    isDone: () => isDone,
    end: async (): Promise<void> => void (await pages.return?.()),
  };
};

/**
 * Pairs items until one of the current pages runs out. The remaining items of the other page must wait, because the
 * next page may contain the same keys.
 */
const takePairs = <T extends Keyed>(left: Reader<T>, right: Reader<T>): Pair<T>[] => {
  const pairs: Pair<T>[] = [];
  for (;;) {
    const leftItem = left.peek();
    const rightItem = right.peek();
    if (
      (leftItem === undefined && !left.isDone()) ||
      (rightItem === undefined && !right.isDone()) ||
      (leftItem === undefined && rightItem === undefined)
    )
      return pairs;
    const order = leftItem === undefined ? 1 : rightItem === undefined ? -1 : compareKeys(leftItem.key, rightItem.key);
    pairs.push({
      key: (order <= 0 ? leftItem : rightItem)?.key ?? '',
      before: order <= 0 ? left.take() : null,
      after: order >= 0 ? right.take() : null,
    });
  }
};
