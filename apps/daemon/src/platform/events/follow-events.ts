/** Resumable streams of cluster events. A reader that passes its last message ID gets no gaps and no duplicates. */
import type { EventsMessage } from '@quorate/core/api/events';
import { isAppError } from '@quorate/core/errors/app-error';
import { lazyPerKey } from '@quorate/kit/lazy';
import type { HistoryId } from '../store/history-id';
import type { EventBatch, EventsStore } from './store';

/** The number of events in a `reset` message. */
export const RESET_EVENT_COUNT = 50;

/**
 * A message ID is the revision plus a multiple of this number. The multiple identifies the history (see `HistoryId`).
 * An ID has at most 19 digits.
 */
const REVISIONS_PER_HISTORY = 10n ** 13n;

/** A stream message with the ID from which a reader can resume. */
export type EventsUpdate = { readonly id: string; readonly message: EventsMessage };

/**
 * Yields the recent events as a `reset`, or the events after `lastEventId`, and then each new event.
 *
 * `lastEventId` is an etcd revision, so it is valid on every replica. The stream restarts with a `reset` if that
 * revision is compacted, or if it is in the future and so belongs to another history.
 * @throws AppError `NO_QUORUM` or `LEARNER_READ_ONLY`.
 */
export async function* followEvents(
  store: Pick<EventsStore, 'page' | 'follow'>,
  lastEventId: string | null,
  signal: AbortSignal,
): AsyncGenerator<EventsUpdate> {
  let lastRevision = lastEventId === null ? null : BigInt(lastEventId);
  if (lastRevision !== null && lastRevision > (await store.page({ limit: 1 }, signal)).revision) lastRevision = null;
  while (!signal.aborted) {
    if (lastRevision === null) {
      const { events, revision } = await store.page({ limit: RESET_EVENT_COUNT }, signal);
      lastRevision = revision;
      yield { id: String(revision), message: { kind: 'reset', events } };
    }
    try {
      for await (const batch of store.follow(lastRevision + 1n, signal)) {
        lastRevision = batch.revision;
        yield toUpdate(batch);
      }
    } catch (error) {
      if (!isAppError(error) || error.data['etcd'] !== 'compacted') throw error;
      lastRevision = null;
    }
  }
}

/**
 * `followEvents` for API clients, which keep a message ID across restores. An ID from another history starts the stream
 * with a `reset`, even if this history has reached the same revision.
 */
export async function* resumeEvents(
  { store, historyId }: { readonly store: Pick<EventsStore, 'page' | 'follow'>; readonly historyId: HistoryId },
  lastEventId: string | null,
  signal: AbortSignal,
): AsyncGenerator<EventsUpdate> {
  const base = BigInt((await historyId(signal)) - 1) * REVISIONS_PER_HISTORY;
  const revision = lastEventId === null ? -1n : BigInt(lastEventId) - base;
  const isSameHistory = revision >= 0n && revision < REVISIONS_PER_HISTORY;
  for await (const { id, message } of followEvents(store, isSameHistory ? String(revision) : null, signal))
    yield { id: String(base + BigInt(id)), message };
}

/** Converts a batch to a message. The result is cached per batch, so that readers of a shared watch share it. */
const toUpdate = lazyPerKey(
  ({ events, revision }: EventBatch): EventsUpdate => ({
    id: String(revision),
    message: { kind: 'events', events: [...events] },
  }),
);
