/**
 * Snapshots that are open for reading: each restored into a throwaway directory and served by an etcd of its own. Opened when somebody asks, shared
 * by all who ask, closed when nobody has asked for a while. Never holds more than a few, and never takes one away from under a reader.
 */
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { OpenedSnapshot, OpenSnapshot } from '@quorate/etcd/snapshot-api';
import { raceAbort } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

/** An open snapshot as its readers see it; `revision` is what everything is read at, because leases end in it as anywhere. */
export type ReadableSnapshot = {
  readonly name: string;
  readonly client: OpenedSnapshot['client'];
  readonly revision: bigint;
};
export type SnapshotFile = { readonly name: string; readonly file: string };

export type OpenedSnapshots = {
  /** Opens what is not open yet and lends all of them to `act`; waits while others have all places. Throws what `OpenSnapshot` throws. */
  readonly use: <T>(
    wanted: readonly SnapshotFile[],
    act: (snapshots: readonly ReadableSnapshot[]) => Promise<T>,
    signal: AbortSignal,
  ) => Promise<T>;
  /** Whether it can be read at once. */
  readonly isOpen: (file: string) => boolean;
  /** Ends all of them, and whatever is being opened. Never throws. */
  readonly close: () => Promise<void>;
};

type Options = { readonly idleMs: number; readonly max: number };
type Deps = { readonly open: OpenSnapshot; readonly clock: Clock; readonly logger: Pick<Logger, 'info' | 'warn'> };

type Place = {
  readonly wanted: SnapshotFile;
  readonly opening: Promise<{ readonly opened: OpenedSnapshot; readonly snapshot: ReadableSnapshot }>;
  /** Ends the opening; one for each, so that nothing of an opening outlives it. */
  readonly giveUp: AbortController;
  isOpen: boolean;
  users: number;
  /** Since when nobody uses it, and the end of waiting for somebody. */
  idle: AbortController | null;
};

export const createOpenedSnapshots = (deps: Deps, { idleMs, max }: Options): OpenedSnapshots => {
  /** In the order of their last use. */
  const places = new Map<string, Place>();
  const closings = new Set<Promise<void>>();
  const stopping = new AbortController();
  let waiters: (() => void)[] = [];

  const wake = (): void => {
    const woken = waiters;
    waiters = [];
    for (const waiter of woken) waiter();
  };
  const drop = (place: Place): void => {
    if (places.get(place.wanted.file) === place) places.delete(place.wanted.file);
    place.idle?.abort();
    const closing: Promise<void> = place.opening.then(({ opened }) => opened.close()).catch(() => undefined);
    closings.add(closing);
    void closing.then(() => closings.delete(closing));
  };
  const release = (place: Place): void => {
    place.users -= 1;
    if (place.users === 0 && !stopping.signal.aborted) {
      const idle = new AbortController();
      place.idle = idle;
      void deps.clock.sleep(idleMs, idle.signal).then(
        () => drop(place),
        () => undefined,
      );
    }
    wake();
  };
  const begin = (wanted: SnapshotFile): Place => {
    // What made room for it goes first.
    const giveUp = new AbortController();
    const opening = Promise.all(closings).then(() => openOne(deps, wanted, giveUp.signal));
    const place: Place = { wanted, opening, giveUp, isOpen: false, users: 0, idle: null };
    places.set(wanted.file, place);
    // What does not open is not kept: the next caller tries again.
    place.opening.then(
      () => {
        place.isOpen = true;
      },
      () => {
        if (places.get(wanted.file) === place) places.delete(wanted.file);
        wake();
      },
    );
    return place;
  };

  /** Places for all of them at once, or null: others are using too many. Two that each wait for the other's place cannot be. */
  const seize = (wanted: readonly SnapshotFile[]): Place[] | null => {
    const isWanted = new Set(wanted.map(({ file }) => file));
    const missing = [...isWanted].filter((file) => !places.has(file)).length;
    const unused = [...places.values()].filter(({ users, wanted: { file } }) => users === 0 && !isWanted.has(file));
    const surplus = places.size + missing - max;
    if (surplus > unused.length) return null;
    for (const place of unused.slice(0, Math.max(surplus, 0))) drop(place);
    return wanted.map((one) => {
      const place = places.get(one.file) ?? begin(one);
      place.users += 1;
      place.idle?.abort();
      place.idle = null;
      // Behind all others: it was used last.
      places.delete(one.file);
      places.set(one.file, place);
      return place;
    });
  };
  const seizeWhenFree = async (wanted: readonly SnapshotFile[], signal: AbortSignal): Promise<Place[]> => {
    for (;;) {
      stopping.signal.throwIfAborted();
      signal.throwIfAborted();
      const seized = seize(wanted);
      if (seized !== null) return seized;
      await raceAbort(new Promise<void>((resolve) => waiters.push(resolve)), signal);
    }
  };

  return {
    use: async (wanted, act, signal) => {
      if (wanted.length > max)
        throw new AppError('INTERNAL', { message: `at most ${max} backups can be open for browsing at the same time` });
      const held = await seizeWhenFree(wanted, signal);
      try {
        const snapshots = await raceAbort(Promise.all(held.map(({ opening }) => opening)), signal);
        return await act(snapshots.map(({ snapshot }) => snapshot));
      } finally {
        for (const place of held) release(place);
      }
    },
    isOpen: (file) => places.get(file)?.isOpen === true,
    close: async () => {
      stopping.abort(new AppError('CANCELLED', { message: 'this replica is stopping' }));
      wake();
      for (const place of places.values()) {
        place.giveUp.abort(stopping.signal.reason);
        drop(place);
      }
      await Promise.all(closings);
    },
  };
};

/** Opens one, for whoever wants it: not bound to the caller that asked first. */
const openOne = async ({ open, logger, clock }: Deps, { name, file }: SnapshotFile, signal: AbortSignal) => {
  const startedAt = clock.monotonic();
  try {
    const opened = await open(file, signal);
    try {
      const { revision } = await opened.client.status();
      logger.info(
        { snapshot: name, revision: String(revision), durationMs: Math.round(clock.monotonic() - startedAt) },
        'opened a backup for browsing',
      );
      return { opened, snapshot: { name, client: opened.client, revision } };
    } catch (error) {
      await opened.close();
      throw error;
    }
  } catch (error) {
    if (!isAppError(error, 'CANCELLED'))
      logger.warn({ snapshot: name, err: toAppError(error) }, 'failed to open a backup for browsing');
    throw error;
  }
};
