/** Streams of keys. Whoever watches is never left with old news in silence, and watchers together hold a bounded amount of memory. */
import type { KvMessage, WatchKvInput } from '@quorate/core/api/kv';
import { AppError } from '@quorate/core/errors/app-error';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { HistoryId } from '../../../platform/store/history-id';
import type { KvStore } from './store';

type WatchDeps = {
  readonly store: Pick<KvStore, 'all' | 'changes' | 'revision'>;
  /** Revisions of one say nothing of another: a restore may bring the same again. */
  readonly historyId: HistoryId;
  readonly hasQuorum: () => boolean;
  /** Since the newest read that the cluster confirmed here. */
  readonly maxAgeMs: () => number | null;
  readonly clock: Pick<Clock, 'sleep'>;
};
type Update = { readonly id: string; readonly message: KvMessage };

const LOOK_MS = 500;
/** One is confirmed every five seconds at least, and an election may come between. For a replica that hears the others while its etcd does not. */
const UNCONFIRMED_MS = 8_000;
/** A first message stays in memory for as long as its reader does not read it. Characters: of all that are not small together. */
const FIRST_MESSAGES = { small: 16 * 1024, together: 64 * 1024 * 1024 };

/** What there is, or what followed `lastEventId`, then each change, until the signal aborts. Throws NO_QUORUM, also later; RATE_LIMITED, INVALID_INPUT. */
export const createWatchKeys = ({ store, historyId, hasQuorum, maxAgeMs, clock }: WatchDeps) => {
  const inTurn = createOneAtATime();
  const held = new Map<AbortSignal, number>();

  const readAll = (wanted: Pick<WatchKvInput, 'key' | 'prefix'>, signal: AbortSignal) =>
    inTurn(async () => {
      const all = await store.all(wanted, signal);
      const chars = all.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      held.delete(signal);
      if (chars <= FIRST_MESSAGES.small) return all;
      if ([...held.values()].reduce((sum, one) => sum + one, chars) > FIRST_MESSAGES.together)
        throw new AppError('RATE_LIMITED', {
          message: 'this replica is already serving too many watches on large key ranges',
          hint: 'Watch a more specific prefix, or connect to another replica.',
        });
      held.set(signal, chars);
      return all;
    }, signal);

  /** Null: it is of another history. */
  const revisionIn = async (id: string | null | undefined, signal: AbortSignal): Promise<bigint | null> => {
    const [of, revision] = id?.split('-') ?? [];
    return of === String(await historyId(signal)) &&
      revision !== undefined &&
      BigInt(revision) <= (await store.revision(signal))
      ? BigInt(revision)
      : null;
  };

  async function* follow({ key, prefix, lastEventId }: WatchKvInput, signal: AbortSignal): AsyncGenerator<Update> {
    const history = await historyId(signal);
    const idOf = (revision: bigint): string => `${history}-${revision}`;
    for (let seen = await revisionIn(lastEventId, signal); !signal.aborted; ) {
      if (seen === null) {
        const { entries, revision } = await readAll({ key, prefix }, signal);
        seen = revision;
        yield { id: idOf(revision), message: { kind: 'reset', entries } };
      }
      try {
        for await (const change of store.changes({ prefix: key ?? prefix ?? '', after: seen }, signal)) {
          seen = change.revision;
          if (key === undefined || change.key === key) yield { id: idOf(seen), message: change.message };
        }
      } catch (error) {
        if (!isEtcdFailure(error, 'compacted')) throw error;
        seen = null;
      }
    }
  }

  /** On a slow host the periodic read may be late, so a watch asks etcd itself before it reports a lost quorum. */
  const confirmsRead = (signal: AbortSignal): Promise<boolean> =>
    store.revision(signal).then(
      () => true,
      () => false,
    );

  const untilCutOff = async (signal: AbortSignal): Promise<void> => {
    do await clock.sleep(LOOK_MS, signal);
    while (hasQuorum() && ((maxAgeMs() ?? 0) <= UNCONFIRMED_MS || (await confirmsRead(signal))));
  };

  return async function* (input: WatchKvInput, signal: AbortSignal): AsyncGenerator<Update> {
    if (input.key !== undefined && input.prefix !== undefined)
      throw new AppError('INVALID_INPUT', { message: 'specify either a key or a prefix to watch, but not both' });
    const over = new AbortController();
    const end = (): void => over.abort(signal.reason);
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
    // Also where the reader is never heard of again, and this function does not go on.
    over.signal.addEventListener('abort', () => held.delete(over.signal), { once: true });
    untilCutOff(over.signal).then(
      () =>
        over.abort(
          new AppError('NO_QUORUM', {
            message: 'the watch was closed, because this replica has lost quorum and would miss changes',
          }),
        ),
      () => undefined,
    );
    try {
      yield* follow(input, over.signal);
      if (!signal.aborted) throw over.signal.reason;
    } finally {
      signal.removeEventListener('abort', end);
      over.abort();
    }
  };
};
