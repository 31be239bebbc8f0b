/**
 * Streams changes of the key-value store to API clients. A stream fails if this replica loses quorum, so that a client
 * never silently has stale data. The total memory that the streams hold is limited.
 */
import type { KvMessage, WatchKvInput } from '@quorate/core/api/kv';
import { AppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import { createMutex } from '@quorate/kit/mutex';
import type { HistoryId } from '../../../platform/store/history-id';
import type { KvCommit, KvStore } from './store';

type WatchDeps = {
  readonly store: Pick<KvStore, 'all' | 'changes' | 'revision'>;
  /** Revisions are comparable only within one history, because a restore can reuse them. */
  readonly historyId: HistoryId;
  readonly hasQuorum: () => boolean;
  /** Returns the time since the latest linearizable read on this replica, or null if there was none. */
  readonly maxAgeMs: () => number | null;
  readonly clock: Pick<Clock, 'sleep'>;
};
type Update = { readonly id: string; readonly message: KvMessage };
/**
 * The place of a message in the history. One revision can contain several changes. `sentCount` is the number of them up
 * to this message, or null after the last one.
 */
type Position = { readonly revision: bigint; readonly sentCount: number | null };

const QUORUM_CHECK_MS = 500;
/**
 * How long a stream tolerates the absence of confirmed reads. A read is confirmed at least every five seconds, and an
 * election can delay it. This detects a replica that reaches the other replicas while its etcd does not.
 */
const UNCONFIRMED_MS = 8_000;
/**
 * Limits on initial messages, in characters. A message stays in memory until its client reads it. Messages up to
 * `small` are not counted, and all others share the `total` limit.
 */
const INITIAL_MESSAGE_LIMITS = { small: 16 * 1024, total: 64 * 1024 * 1024 };

/**
 * Returns the watch function. It yields the current entries, or the changes after `lastEventId`, and then each new
 * change until the signal aborts. The stream throws `NO_QUORUM` (at any time), `RATE_LIMITED` or `INVALID_INPUT`.
 */
export const createWatchKeys = ({ store, historyId, hasQuorum, maxAgeMs, clock }: WatchDeps) => {
  const mutex = createMutex();
  const charsByStream = new Map<AbortSignal, number>();

  const readAll = (selector: Pick<WatchKvInput, 'key' | 'prefix'>, signal: AbortSignal) =>
    mutex(async () => {
      const all = await store.all(selector, signal);
      const chars = all.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      charsByStream.delete(signal);
      if (chars <= INITIAL_MESSAGE_LIMITS.small) return all;
      if ([...charsByStream.values()].reduce((sum, size) => sum + size, chars) > INITIAL_MESSAGE_LIMITS.total)
        throw new AppError('RATE_LIMITED', {
          message: 'this host is already serving too many watches on large key ranges',
          hint: 'Watch a more specific prefix, or connect to another host.',
        });
      charsByStream.set(signal, chars);
      return all;
    }, signal);

  /** Returns the position of a message ID, or null if the ID is missing or belongs to another history. */
  const parsePosition = async (id: string | null | undefined, signal: AbortSignal): Promise<Position | null> => {
    const [history, revision, sentCount] = id?.split('-') ?? [];
    if (history !== String(await historyId(signal)) || revision === undefined) return null;
    if (BigInt(revision) > (await store.revision(signal))) return null;
    return { revision: BigInt(revision), sentCount: sentCount === undefined ? null : Number(sentCount) };
  };

  async function* follow({ key, prefix, lastEventId }: WatchKvInput, signal: AbortSignal): AsyncGenerator<Update> {
    const history = await historyId(signal);
    for (let start = await parsePosition(lastEventId, signal); !signal.aborted; start = null) {
      if (start === null) {
        const { entries, revision } = await readAll({ key, prefix }, signal);
        start = { revision, sentCount: null };
        yield { id: `${history}-${revision}`, message: { kind: 'reset', entries } };
      }
      const after = start.sentCount === null ? start.revision : start.revision - 1n;
      try {
        for await (const changes of store.changes({ prefix: key ?? prefix ?? '', after }, signal))
          yield* toUpdates(changes, { history, key, start });
      } catch (error) {
        if (!signal.aborted && !isEtcdFailure(error, 'compacted')) throw error;
      }
    }
  }

  /** On a slow host the periodic read may be late, so a watch asks etcd itself before it reports a lost quorum. */
  const confirmsRead = (signal: AbortSignal): Promise<boolean> => succeeds(store.revision(signal));

  const waitForQuorumLoss = async (signal: AbortSignal): Promise<void> => {
    do await clock.sleep(QUORUM_CHECK_MS, signal);
    while (hasQuorum() && ((maxAgeMs() ?? 0) <= UNCONFIRMED_MS || (await confirmsRead(signal))));
  };

  return async function* (input: WatchKvInput, signal: AbortSignal): AsyncGenerator<Update> {
    if (input.key !== undefined && input.prefix !== undefined)
      throw new AppError('INVALID_INPUT', { message: 'specify either a key or a prefix to watch, but not both' });
    const stop = new AbortController();
    const abort = (): void => stop.abort(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
    // Release the memory budget on abort, because a stalled client may never resume this generator.
    stop.signal.addEventListener('abort', () => charsByStream.delete(stop.signal), { once: true });
    waitForQuorumLoss(stop.signal).then(
      () =>
        stop.abort(
          new AppError('NO_QUORUM', {
            message: 'the watch was closed, because this host has lost quorum and would miss changes',
          }),
        ),
      () => undefined,
    );
    try {
      yield* follow(input, stop.signal);
      if (!signal.aborted) throw stop.signal.reason;
    } finally {
      signal.removeEventListener('abort', abort);
      stop.abort();
    }
  };
};

/** Returns the messages of one commit that follow `start`, with their IDs. `key` selects a single key. */
const toUpdates = (
  { revision, messages }: KvCommit,
  { history, key, start }: { readonly history: number; readonly key: string | undefined; readonly start: Position },
): Update[] => {
  const watched = messages.filter((message) => key === undefined || getKey(message) === key);
  const updates = watched.map((message, index) => {
    const suffix = index === watched.length - 1 ? '' : `-${index + 1}`;
    return { id: `${history}-${revision}${suffix}`, message };
  });
  return revision === start.revision ? updates.slice(start.sentCount ?? 0) : updates;
};

const getKey = (message: Exclude<KvMessage, { kind: 'reset' }>): string =>
  message.kind === 'put' ? message.entry.key : message.key;
