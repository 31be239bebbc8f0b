/** One watch of the log of events for all who follow its end. Whoever is behind what that has kept, or outlives it, has a watch of their own. */
import { createFeed } from '@quorate/kit/feed';
import type { EventNews, EventsStore } from './store';

type Log = Pick<EventsStore, 'page' | 'follow'>;

/** `news`: all that was written from revision `from` on. Null: the watch has ended. */
type Kept = { readonly from: bigint; readonly news: readonly EventNews[] } | null;

/** Revisions that are kept for readers who take their time. */
const KEPT = 64;

/** The same log, with the same promises; readers are given the very same objects. The watch lasts while somebody reads. */
export const shareEvents = (store: Log): Log => {
  let shared: ReturnType<typeof startTail> | null = null;
  return {
    page: store.page,
    follow: async function* (fromRevision, signal) {
      if (shared === null || shared.stop.signal.aborted) shared = startTail(store, fromRevision);
      const tail = shared;
      let next = fromRevision;
      tail.readers += 1;
      try {
        for await (const kept of tail.feed.watch(signal)) {
          if (kept === null || next < kept.from) break;
          for (const news of kept.news.filter(({ revision }) => revision >= next)) {
            next = news.revision + 1n;
            yield news;
          }
        }
      } finally {
        tail.readers -= 1;
        if (tail.readers === 0) tail.stop.abort();
      }
      if (!signal.aborted) yield* store.follow(next, signal);
    },
  };
};

const startTail = (store: Log, fromRevision: bigint) => {
  let kept: NonNullable<Kept> = { from: fromRevision, news: [] };
  const feed = createFeed<Kept>(kept);
  const stop = new AbortController();
  const follow = async (): Promise<void> => {
    for await (const news of store.follow(fromRevision, stop.signal)) {
      const dropped = kept.news.at(-KEPT);
      kept = {
        from: dropped === undefined ? kept.from : dropped.revision + 1n,
        news: [...kept.news.slice(1 - KEPT), news],
      };
      feed.set(kept);
    }
  };
  // Why it ended, each reader learns from its own watch.
  const end = (): void => {
    stop.abort();
    feed.set(null);
  };
  follow().then(end, end);
  return { feed, stop, readers: 0 };
};
