/**
 * Keeps in-memory copies of several key prefixes current with one etcd watch, and lets a reader wait until they include
 * every acknowledged write.
 *
 * The watch covers all keys, so it sees every revision. A reader asks etcd for the current revision and waits until the
 * watch has reached it. That costs one small read, however many keys are cached. Watch progress requests would avoid
 * the unrelated events, but they are unreliable before etcd 3.5.13.
 */
import { setImmediate } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, KeyValue, WatchEvent } from '@quorate/etcd/api';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import { readAllWithRevision } from '../store/records';

export type SharedWatchDeps = {
  readonly etcd: Pick<EtcdClient, 'range' | 'status' | 'watch'>;
  /** Keeps the copies current until the signal aborts. If this is absent, every read loads the keys again. */
  readonly background?: { readonly signal: AbortSignal; readonly logger: Pick<Logger, 'warn' | 'info'> };
};

/** The receiver of the keys under one prefix. */
export type PrefixCopy = {
  readonly prefix: string;
  /** Decodes all keys, and returns the function that replaces the copy with them. Nothing is applied in between. */
  readonly prepareReset: (kvs: readonly KeyValue[]) => Promise<() => void>;
  readonly apply: (event: WatchEvent) => void;
};
type Subscription = {
  readonly copy: PrefixCopy;
  /** The revision of the last full read. */
  loadedAt: bigint;
  loading: Promise<void> | null;
  /** The events that arrive during a full read, or null if no full read is running. */
  buffered: WatchEvent[] | null;
};

const PAGE_SIZE = 1_000;
const CATCH_UP_TIMEOUT_MS = 10_000;
const RESTART_DELAY_MS = 200;

/** Creates the shared watch. The watch starts with the first read. */
export const createSharedWatch = ({ etcd, background }: SharedWatchDeps) => {
  const subscriptions = new Map<PrefixCopy, Subscription>();
  const waiters = new Set<{ readonly revision: bigint; readonly resolve: () => void }>();
  const reloadListeners: (() => void)[] = [];
  /** The revision up to which all loaded copies are complete, or null before the watch has started. */
  let watched: bigint | null = null;

  const readRevision = createRevisionReader(etcd);
  const advance = (revision: bigint): void => {
    watched = revision;
    for (const waiter of waiters) if (waiter.revision <= revision) waiter.resolve();
  };
  const follow = async (signal: AbortSignal): Promise<void> => {
    try {
      for await (const { events } of etcd.watch({ prefix: '', fromRevision: (watched ?? 0n) + 1n, signal })) {
        for (const event of events) for (const subscription of subscriptions.values()) deliver(subscription, event);
        advance(events.at(-1)?.kv.modRevision ?? watched ?? 0n);
      }
    } catch {
      // The watch fails if its revisions were compacted, so all copies are read again.
      const revision = await readRevision(signal);
      try {
        for (const subscription of subscriptions.values()) {
          await subscription.loading?.catch(() => undefined);
          await load(etcd, subscription, signal);
        }
      } finally {
        // Even if a load fails, the copies before it have skipped writes.
        for (const listener of reloadListeners) listener();
      }
      advance(revision);
    }
  };
  const catchUp = async (revision: bigint, signal: AbortSignal): Promise<void> => {
    if (watched !== null && watched >= revision) return;
    let resolve = (): void => undefined;
    const reached = new Promise<void>((onReached) => {
      resolve = onReached;
    });
    const waiter = { revision, resolve };
    waiters.add(waiter);
    try {
      await raceAbort(reached, withTimeout(signal, CATCH_UP_TIMEOUT_MS));
    } catch (cause) {
      signal.throwIfAborted();
      throw new AppError('TIMEOUT', { message: "this replica's cache has not caught up with etcd", cause });
    } finally {
      waiters.delete(waiter);
    }
  };

  return {
    /**
     * Resolves when the copies include every write that was acknowledged before the call.
     *
     * @throws The errors of `confirmedRead`, or AppError `TIMEOUT` if the watch does not catch up.
     */
    sync: async (copies: readonly PrefixCopy[], signal: AbortSignal): Promise<void> => {
      const revision = await readRevision(signal);
      if (background !== undefined && watched === null) {
        watched = revision;
        runLoop({ name: 'resource-cache', everyMs: RESTART_DELAY_MS, ...background, run: follow });
      }
      for (const copy of copies) {
        const subscription = subscriptions.get(copy) ?? { copy, loadedAt: 0n, loading: null, buffered: null };
        subscriptions.set(copy, subscription);
        // Concurrent readers share a load, so the load must not end when one of them gives up.
        while (subscription.loadedAt < (background === undefined ? revision : 1n))
          await raceAbort(load(etcd, subscription, background?.signal), signal);
      }
      if (background !== undefined) await catchUp(revision, signal);
    },
    /**
     * Calls `listener` when the copies were loaded again after a failure of the watch, before any read that waits for
     * them. They then report only the differences, and miss a change that was reversed. The listener must not throw.
     */
    onReload: (listener: () => void): void => void reloadListeners.push(listener),
    /** Calls `listener` once, when the watch has seen another write. Returns a function that cancels this. */
    onNextWrite: (listener: () => void): (() => void) => {
      const cancel = (): void => void waiters.delete(waiter);
      const resolve = (): void => {
        cancel();
        listener();
      };
      const waiter = { revision: 0n, resolve };
      waiters.add(waiter);
      return cancel;
    },
    /** Returns a revision up to which a loaded copy is complete. */
    revisionOf: (copy: PrefixCopy): bigint => {
      const loadedAt = subscriptions.get(copy)?.loadedAt ?? 0n;
      return watched !== null && watched > loadedAt ? watched : loadedAt;
    },
  };
};
export type SharedWatch = ReturnType<typeof createSharedWatch>;

/**
 * Returns a function that reads etcd's current revision. The callers within one event loop iteration share a request.
 * The request is sent after all of their calls, so the read is linearizable for each of them.
 */
const createRevisionReader = (etcd: SharedWatchDeps['etcd']) => {
  let unsent: Promise<bigint> | null = null;
  const send = async (): Promise<bigint> => {
    await setImmediate();
    unsent = null;
    return (await confirmedRead(etcd, () => etcd.range({ prefix: keys.ca, keysOnly: true, limit: 1 }))).revision;
  };
  return (signal: AbortSignal): Promise<bigint> => {
    unsent ??= send();
    return raceAbort(unsent, signal);
  };
};

const deliver = (subscription: Subscription, event: WatchEvent): void => {
  const { copy, buffered, loadedAt } = subscription;
  if (!event.kv.key.startsWith(copy.prefix)) return;
  if (buffered !== null) buffered.push(event);
  else if (loadedAt > 0n && event.kv.modRevision > loadedAt) copy.apply(event);
};

/** Reads all keys of a copy, and then applies the newer events that arrived in the meantime. */
const load = (etcd: SharedWatchDeps['etcd'], subscription: Subscription, signal?: AbortSignal): Promise<void> => {
  const read = async (): Promise<void> => {
    const { copy } = subscription;
    const buffered: WatchEvent[] = [];
    subscription.buffered = buffered;
    try {
      const { kvs, revision } = await readAllWithRevision(etcd, { prefix: copy.prefix, pageSize: PAGE_SIZE, signal });
      const reset = await copy.prepareReset(kvs);
      reset();
      subscription.loadedAt = revision;
    } finally {
      subscription.buffered = null;
      subscription.loading = null;
      for (const event of buffered) deliver(subscription, event);
    }
  };
  subscription.loading ??= read();
  return subscription.loading;
};
