/**
 * Lets all readers at the end of the event log share one etcd watch. A reader switches to its own watch if it falls
 * behind the shared buffer, or if the shared watch ends.
 */
import { createFeed } from '@quorate/kit/feed';
import type { EventBatch, EventsStore } from './store';

type EventSource = Pick<EventsStore, 'page' | 'follow'>;

/** The buffer of the shared watch: all batches from revision `from` onward. Null means that the watch has ended. */
type TailBuffer = { readonly from: bigint; readonly batches: readonly EventBatch[] } | null;

/** The number of revisions that are buffered for slow readers. */
const BUFFERED_REVISIONS = 64;

/**
 * Wraps an events store so that its readers share a watch and receive the same objects. The guarantees of `follow` are
 * unchanged. The shared watch runs only while it has readers.
 */
export const shareEvents = (store: EventSource): EventSource => {
  let shared: ReturnType<typeof startTail> | null = null;
  return {
    page: store.page,
    follow: async function* (fromRevision, signal) {
      if (shared === null || shared.stop.signal.aborted) shared = startTail(store, fromRevision);
      const tail = shared;
      let nextRevision = fromRevision;
      tail.readers += 1;
      try {
        for await (const buffer of tail.feed.watch(signal)) {
          if (buffer === null || nextRevision < buffer.from) break;
          for (const batch of buffer.batches.filter(({ revision }) => revision >= nextRevision)) {
            nextRevision = batch.revision + 1n;
            yield batch;
          }
        }
      } finally {
        tail.readers -= 1;
        if (tail.readers === 0) tail.stop.abort();
      }
      if (!signal.aborted) yield* store.follow(nextRevision, signal);
    },
  };
};

const startTail = (store: EventSource, fromRevision: bigint) => {
  let buffer: NonNullable<TailBuffer> = { from: fromRevision, batches: [] };
  const feed = createFeed<TailBuffer>(buffer);
  const stop = new AbortController();
  const follow = async (): Promise<void> => {
    for await (const batch of store.follow(fromRevision, stop.signal)) {
      const dropped = buffer.batches.at(-BUFFERED_REVISIONS);
      buffer = {
        from: dropped === undefined ? buffer.from : dropped.revision + 1n,
        batches: [...buffer.batches.slice(1 - BUFFERED_REVISIONS), batch],
      };
      feed.set(buffer);
    }
  };
  // The error is dropped here. Each reader falls back to its own watch, which reports any persistent error.
  const finish = (): void => {
    stop.abort();
    feed.set(null);
  };
  follow().then(finish, finish);
  return { feed, stop, readers: 0 };
};
