/**
 * Opens the room: keys and values of one's own, with compare-and-set, under a quota.
 *
 * Owns: when a write may happen, and that whoever watches is never left with old news in silence. Never: reads a meaning into a value.
 */
import type { Consistency } from '@quorate/core/api/consistency';
import type { DeleteKvInput, KvEntry, KvMessage, ListKvInput, ListKvOutput, PutKvInput, WatchKvInput } from '@quorate/core/api/kv';
import { AppError } from '@quorate/core/errors/app-error';
import { isEtcdFailure } from '../../etcd/errors';
import type { Here } from '../../here';
import { createKvStore, type KvLook, type KvRow, type KvStore } from '../../store/kv-store';
import { readingAs } from '../../store/local-reads';
import type { AuditedChange } from '../../store/txn';

type KvHere = Pick<Here, 'clock' | 'config' | 'etcd' | 'observer'>;

export const openKvRoom = ({ clock, config, etcd, observer }: KvHere) => {
  const { quota_bytes: quotaBytes } = config.kv;
  const storeFor = (consistency: Consistency) => createKvStore(readingAs(etcd, consistency));
  const store = storeFor('confirmed');

  /** All changes compare one record: those of this replica wait for each other instead of overtaking. */
  let last: Promise<unknown> = Promise.resolve();
  const inTurn = <T>(attempt: () => Promise<T | null>): Promise<T> => {
    const mine = last.then(async () => {
      for (;;) {
        const done = await attempt();
        if (done !== null) return done;
      }
    });
    last = mine.catch(() => undefined);
    return mine;
  };

  /** Throws NO_QUORUM: a replica that is cut off hears of no change, and its silence would say that there is none. */
  const requireQuorum = (): void => {
    if (!observer.feed.get().quorum.hasQuorum) throw new AppError('NO_QUORUM', { message: 'this replica reaches no majority: it would not hear of changes' });
  };
  const untilCutOff = async (signal: AbortSignal): Promise<void> => {
    for await (const { quorum } of observer.feed.watch(signal)) if (!quorum.hasQuorum) return;
  };

  return {
    /** Throws NOT_FOUND, RECORD_UNREADABLE. */
    get: async ({ key, consistency }: { readonly key: string; readonly consistency?: Consistency }, signal: AbortSignal): Promise<KvEntry> => {
      const entry = await storeFor(consistency).get(key, signal);
      if (entry === null) throw unknown(key);
      return entry;
    },
    list: async ({ prefix = '', cursor, limit, consistency }: ListKvInput, signal: AbortSignal): Promise<ListKvOutput> => {
      const from = storeFor(consistency);
      const [page, usedBytes] = await Promise.all([from.page({ prefix, after: cursor, limit }, signal), from.usedBytes(signal)]);
      return { ...page, usedBytes, quotaBytes };
    },
    /** Throws STALE_EDIT, QUOTA_EXCEEDED. */
    put: ({ key, value, ifVersion }: PutKvInput, { actor, audit, once, signal }: AuditedChange) => {
      const edit = once.seed('kv').toString('hex', 0, 8);
      return inTurn(async () => {
        const look = await store.look(key, signal);
        if (look.row?.edit === edit) return { key, version: look.row.version };
        requireVersion(look, { key, ifVersion });
        const row: KvRow = { ...look.row, v: 1, value, version: look.nextVersion, atMs: Math.round(clock.now()), by: actor.name, edit };
        requireRoom(look, { row, quotaBytes });
        audit.change({ target: key, before: look.row && { value: look.row.value, version: look.row.version }, after: { version: row.version } });
        return (await look.write(row, { edit, signal })) ? { key, version: row.version } : null;
      });
    },
    /** Throws NOT_FOUND, STALE_EDIT. */
    remove: ({ key, ifVersion }: DeleteKvInput, { audit, once, signal }: AuditedChange) => {
      const edit = once.seed('kv').toString('hex', 0, 8);
      return inTurn(async () => {
        const look = await store.look(key, signal);
        if (!look.isThere && once.isRepeat) return { key };
        if (!look.isThere) throw unknown(key);
        requireVersion(look, { key, ifVersion });
        audit.change({ target: key, before: look.row && { value: look.row.value, version: look.row.version } });
        return (await look.write(null, { edit, signal })) ? { key } : null;
      });
    },
    /** What there is, or what followed `lastEventId`, then each change, until the signal aborts. Throws NO_QUORUM, also later; INVALID_INPUT. */
    watch: async function* ({ key, prefix, lastEventId }: WatchKvInput, signal: AbortSignal): AsyncGenerator<Update> {
      if (key !== undefined && prefix !== undefined) throw new AppError('INVALID_INPUT', { message: 'either a key or a prefix is watched, not both' });
      requireQuorum();
      const cutOff = new AbortController();
      const until = AbortSignal.any([signal, cutOff.signal]);
      void untilCutOff(until).then(() =>
        cutOff.abort(new AppError('NO_QUORUM', { message: 'this replica has lost the majority: it would not hear of changes' })),
      );
      yield* follow(store, { key, prefix, lastEventId }, until);
      if (!signal.aborted) throw cutOff.signal.reason;
    },
  };
};
export type KvRoom = ReturnType<typeof openKvRoom>;

type Update = { readonly id: string; readonly message: KvMessage };

/** Until the signal aborts. Begins anew with a `reset` where the revision that was seen last is compacted. */
async function* follow(store: KvStore, { key, prefix, lastEventId }: WatchKvInput, signal: AbortSignal): AsyncGenerator<Update> {
  const begin = key ?? prefix ?? '';
  const isWanted = (one: { readonly key: string }): boolean => key === undefined || one.key === key;
  // One that this store has not reached was of another history.
  let seen = lastEventId == null || BigInt(lastEventId) > (await store.revision(signal)) ? null : BigInt(lastEventId);
  while (!signal.aborted) {
    if (seen === null) {
      const { entries, revision } = await store.all(begin, signal);
      seen = revision;
      yield { id: String(revision), message: { kind: 'reset', entries: entries.filter(isWanted) } };
    }
    try {
      for await (const change of store.changes({ prefix: begin, after: seen }, signal)) {
        seen = change.revision;
        if (isWanted(change)) yield { id: String(seen), message: change.message };
      }
    } catch (error) {
      if (!isEtcdFailure(error, 'compacted')) throw error;
      seen = null;
    }
  }
}

const unknown = (key: string): AppError =>
  new AppError('NOT_FOUND', { message: `there is no key ${key}`, hint: '"quorate kv list" shows those that there are.', data: { key } });

const requireVersion = ({ row, isThere }: KvLook, { key, ifVersion }: DeleteKvInput): void => {
  const version = isThere ? (row?.version ?? null) : 0;
  if (ifVersion === undefined || ifVersion === version) return;
  const is = isThere ? `has version ${version ?? 'unknown'}` : 'is not there';
  throw new AppError('STALE_EDIT', {
    message: `${key} ${is}; ${ifVersion === 0 ? 'it was to be new' : `version ${ifVersion} was expected`}`,
    data: { key, version },
  });
};

/** What is no longer than what it replaces is always taken: a full store must not keep a master from being named. */
const requireRoom = (look: KvLook, { row, quotaBytes }: { readonly row: KvRow; readonly quotaBytes: number }): void => {
  const neededBytes = look.bytesWith(row);
  if (neededBytes <= quotaBytes || (look.row !== null && Buffer.byteLength(row.value) <= Buffer.byteLength(look.row.value))) return;
  throw new AppError('QUOTA_EXCEEDED', {
    message: `keys and values would take ${neededBytes} bytes, and may take ${quotaBytes}`,
    data: { neededBytes, quotaBytes },
  });
};
