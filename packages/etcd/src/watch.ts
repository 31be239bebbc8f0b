/**
 * Watches a prefix without gaps or duplicates, across any number of reconnects.
 *
 * The invariant is that `cursor.next` is the first revision that has not been delivered. The cursor advances only past
 * delivered events, past a progress notification, or, for a watch without a start revision, to etcd's current revision.
 * Otherwise, the "created" response must not advance it, because that response carries the current revision while older
 * events are still to come.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import type { EtcdClient, WatchBatch, WatchEvent } from './api';
import { isEtcdFailure, isTransient, toEtcdError } from './errors';
import { Watch } from './gen/rpc_pb';
import { prefixRange } from './key-range';
import type { Transport } from './transport';
import { decodeWatchMessage, type WatchMessage } from './watch-wire';

/** etcd sends "created" immediately, so a stream that has not received it by then is considered broken. */
const CREATE_TIMEOUT_MS = 5_000;

/** The gRPC status that is used for a watch that etcd canceled with a reason. */
const FAILED_PRECONDITION = 9;

type Cursor = { next: bigint | null };
type WatchOptions = Parameters<EtcdClient['watch']>[0];

export const createWatch = (deps: { readonly transport: Pick<Transport, 'streamWithDecoder'> }): EtcdClient['watch'] =>
  async function* watch(options) {
    const cursor: Cursor = { next: options.fromRevision ?? null };
    const backoff = createBackoff({ baseMs: 20, maxMs: 500 });
    while (!options.signal.aborted) {
      try {
        for await (const batch of watchOnce(deps.transport, options, cursor)) {
          backoff.reset();
          yield batch;
        }
      } catch (error) {
        if (options.signal.aborted) return;
        // A watch without a start revision keeps retrying on a learner, until the member becomes a voter or a standby.
        if (!isTransient(error) && !(cursor.next === null && isEtcdFailure(error, 'learner'))) throw error;
      }
      await systemClock.sleep(backoff.next(), options.signal).catch(() => undefined);
    }
  };

/**
 * Runs one stream until it fails. The cursor advances before each batch is yielded, so the next stream resumes after
 * it.
 */
async function* watchOnce(
  transport: Pick<Transport, 'streamWithDecoder'>,
  options: WatchOptions,
  cursor: Cursor,
): AsyncGenerator<WatchBatch> {
  const stream = transport.streamWithDecoder(
    Watch.method.watch,
    { signal: options.signal, effect: 'read', requireLeader: true },
    decodeWatchMessage,
  );
  // Canceling the stream fails the loop below, and the caller then opens a new stream.
  const createTimer = setTimeout(stream.cancel, CREATE_TIMEOUT_MS);
  let incomplete: readonly WatchEvent[] = [];
  try {
    stream.send({
      requestUnion: {
        case: 'createRequest',
        value: {
          ...prefixRange(options.prefix),
          startRevision: cursor.next ?? 0n,
          progressNotify: true,
          fragment: true,
        },
      },
    });
    for await (const response of stream.messages) {
      if (response.canceled) throw canceledError(response);
      if (response.created) {
        clearTimeout(createTimer);
        cursor.next ??= response.revision + 1n;
        continue;
      }
      const received = incomplete.length === 0 ? response.events : [...incomplete, ...response.events];
      // A fragmented response can have gigabytes, so only its last revision waits for the next fragment. If the
      // connection breaks first, the next stream delivers that revision again.
      const lastRevision = received.at(-1)?.kv.modRevision;
      const end = response.fragment ? received.findIndex(({ kv }) => kv.modRevision === lastRevision) : received.length;
      incomplete = received.slice(end);
      const completeRevision = received[end - 1]?.kv.modRevision;
      const revision = response.fragment ? completeRevision : response.revision;
      if (revision === undefined) continue;
      const events = filterUndelivered(received.slice(0, end), cursor);
      // A response without events is a progress notification: no events up to this revision are outstanding.
      advance(cursor, completeRevision ?? revision);
      if (events.length > 0) yield { revision, events };
    }
  } finally {
    clearTimeout(createTimer);
    stream.cancel();
  }
}

const filterUndelivered = (events: readonly WatchEvent[], { next }: Cursor): readonly WatchEvent[] => {
  // Only events from a broken stream can be repeated, and they come first.
  if (next === null || (events[0]?.kv.modRevision ?? next) >= next) return events;
  return events.filter(({ kv }) => kv.modRevision >= next);
};

const advance = (cursor: Cursor, delivered: bigint): void => {
  if (cursor.next === null || delivered >= cursor.next) cursor.next = delivered + 1n;
};

const canceledError = (response: WatchMessage): AppError => {
  if (response.compactRevision > 0n)
    return new AppError('TIMEOUT', {
      message: 'the start revision of the watch has been compacted',
      data: { etcd: 'compacted', outcome: 'not-applied', compactRevision: String(response.compactRevision) },
    });
  return toEtcdError({ status: FAILED_PRECONDITION, details: response.cancelReason, method: 'Watch', effect: 'read' });
};
