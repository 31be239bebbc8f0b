/** Two sorted streams side by side: what only one has, and what both have. Holds one page of each. */
import { compareKeys } from './key-order';

type Keyed = { readonly key: string };
export type Pair<T> = { readonly key: string; readonly before: T | null; readonly after: T | null };

/** Pages are in order, and so are their items; an empty page is no end. Ends both streams when its reader goes away. */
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
      yield pairsOf(left, right);
    }
  } finally {
    await Promise.all([left.end(), right.end()]);
  }
}

type Reader<T> = ReturnType<typeof createReader<T>>;

const createReader = <T>(source: AsyncIterable<readonly T[]>) => {
  const pages = source[Symbol.asyncIterator]();
  let page: readonly T[] = [];
  let at = 0;
  let isDone = false;
  return {
    /** Until there is an item, or there are no more. */
    fill: async (): Promise<void> => {
      while (!isDone && at >= page.length) {
        const next = await pages.next();
        page = next.done === true ? [] : next.value;
        at = 0;
        isDone = next.done === true;
      }
    },
    peek: (): T | undefined => page[at],
    take: (): T | null => page[at++] ?? null,
    isDone: () => isDone,
    end: async (): Promise<void> => void (await pages.return?.()),
  };
};

/** Up to the end of the page that ends first; what follows it in the other may still be in both. */
const pairsOf = <T extends Keyed>(left: Reader<T>, right: Reader<T>): Pair<T>[] => {
  const pairs: Pair<T>[] = [];
  for (;;) {
    const one = left.peek();
    const other = right.peek();
    if (
      (one === undefined && !left.isDone()) ||
      (other === undefined && !right.isDone()) ||
      (one === undefined && other === undefined)
    )
      return pairs;
    const order = one === undefined ? 1 : other === undefined ? -1 : compareKeys(one.key, other.key);
    pairs.push({
      key: (order <= 0 ? one : other)?.key ?? '',
      before: order <= 0 ? left.take() : null,
      after: order >= 0 ? right.take() : null,
    });
  }
};
