/**
 * A pool of backups that are open for reading. Each is restored to a temporary directory and served by its own etcd. A
 * snapshot is opened on demand, shared by all readers, and closed after an idle period. The pool has a small maximum
 * size and never evicts a snapshot that is in use.
 */
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { OpenedSnapshot, OpenSnapshot } from '@quorate/etcd/snapshot-api';
import { raceAbort } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

/**
 * An open snapshot. All reads must use `revision`, because leases also expire in the temporary etcd and delete their
 * keys.
 */
export type ReadableSnapshot = {
  readonly name: string;
  readonly client: OpenedSnapshot['client'];
  readonly revision: bigint;
};
export type SnapshotFile = { readonly name: string; readonly file: string };

export type SnapshotPool = {
  /**
   * Opens the snapshots if necessary and keeps them open while `callback` runs. Waits while all slots are in use.
   * Throws the errors of `OpenSnapshot`.
   */
  readonly use: <T>(
    files: readonly SnapshotFile[],
    callback: (snapshots: readonly ReadableSnapshot[]) => Promise<T>,
    signal: AbortSignal,
  ) => Promise<T>;
  readonly isOpen: (file: string) => boolean;
  /** Closes all snapshots and cancels pending opens. Never throws. */
  readonly close: () => Promise<void>;
};

type Options = { readonly idleMs: number; readonly max: number };
type Deps = { readonly open: OpenSnapshot; readonly clock: Clock; readonly logger: Pick<Logger, 'info' | 'warn'> };

type Slot = {
  readonly requested: SnapshotFile;
  readonly opening: Promise<{ readonly opened: OpenedSnapshot; readonly snapshot: ReadableSnapshot }>;
  /** Cancels the opening. Each slot has its own controller, so that no abort listener outlives the slot. */
  readonly cancelOpen: AbortController;
  isOpen: boolean;
  users: number;
  /** Cancels the idle timer. Null while the snapshot is in use. */
  idle: AbortController | null;
};

/** Creates a pool of at most `max` open snapshots, each of which is closed after `idleMs` without use. */
export const createSnapshotPool = (deps: Deps, { idleMs, max }: Options): SnapshotPool => {
  /** The slots by file, least recently used first. */
  const slots = new Map<string, Slot>();
  const closings = new Set<Promise<void>>();
  const stopping = new AbortController();
  let waiters: (() => void)[] = [];

  const wake = (): void => {
    const woken = waiters;
    waiters = [];
    for (const waiter of woken) waiter();
  };
  const evict = (slot: Slot): void => {
    if (slots.get(slot.requested.file) === slot) slots.delete(slot.requested.file);
    slot.idle?.abort();
    const closing: Promise<void> = slot.opening.then(({ opened }) => opened.close()).catch(() => undefined);
    closings.add(closing);
    void closing.then(() => closings.delete(closing));
  };
  const release = (slot: Slot): void => {
    slot.users -= 1;
    if (slot.users === 0 && !stopping.signal.aborted) {
      const idle = new AbortController();
      slot.idle = idle;
      void deps.clock.sleep(idleMs, idle.signal).then(
        () => evict(slot),
        () => undefined,
      );
    }
    wake();
  };
  const createSlot = (requested: SnapshotFile): Slot => {
    // Wait until evicted snapshots are closed before opening this one.
    const cancelOpen = new AbortController();
    const opening = Promise.all(closings).then(() => openSnapshot(deps, requested, cancelOpen.signal));
    const slot: Slot = { requested, opening, cancelOpen, isOpen: false, users: 0, idle: null };
    slots.set(requested.file, slot);
    // Remove a slot that fails to open, so that the next caller tries again.
    slot.opening.then(
      () => {
        slot.isOpen = true;
      },
      () => {
        if (slots.get(requested.file) === slot) slots.delete(requested.file);
        wake();
      },
    );
    return slot;
  };

  /**
   * Acquires slots for all requested snapshots at once, or returns null if too many are in use. Acquiring all or none
   * prevents deadlocks.
   */
  const tryAcquire = (requested: readonly SnapshotFile[]): Slot[] | null => {
    const requestedFiles = new Set(requested.map(({ file }) => file));
    const missing = [...requestedFiles].filter((file) => !slots.has(file)).length;
    const unused = [...slots.values()].filter(
      ({ users, requested: { file } }) => users === 0 && !requestedFiles.has(file),
    );
    const surplus = slots.size + missing - max;
    if (surplus > unused.length) return null;
    for (const slot of unused.slice(0, Math.max(surplus, 0))) evict(slot);
    return requested.map((snapshotFile) => {
      const slot = slots.get(snapshotFile.file) ?? createSlot(snapshotFile);
      slot.users += 1;
      slot.idle?.abort();
      slot.idle = null;
      // Move the slot to the end of the map, because it is now the most recently used.
      slots.delete(snapshotFile.file);
      slots.set(snapshotFile.file, slot);
      return slot;
    });
  };
  const acquire = async (requested: readonly SnapshotFile[], signal: AbortSignal): Promise<Slot[]> => {
    for (;;) {
      stopping.signal.throwIfAborted();
      signal.throwIfAborted();
      const acquired = tryAcquire(requested);
      if (acquired !== null) return acquired;
      await raceAbort(new Promise<void>((resolve) => waiters.push(resolve)), signal);
    }
  };

  return {
    use: async (requested, callback, signal) => {
      if (requested.length > max)
        throw new AppError('INTERNAL', { message: `at most ${max} backups can be open for browsing at the same time` });
      const acquired = await acquire(requested, signal);
      try {
        const snapshots = await raceAbort(Promise.all(acquired.map(({ opening }) => opening)), signal);
        return await callback(snapshots.map(({ snapshot }) => snapshot));
      } finally {
        for (const slot of acquired) release(slot);
      }
    },
    isOpen: (file) => slots.get(file)?.isOpen === true,
    close: async () => {
      stopping.abort(new AppError('CANCELLED', { message: 'this host is stopping' }));
      wake();
      for (const slot of slots.values()) {
        slot.cancelOpen.abort(stopping.signal.reason);
        evict(slot);
      }
      await Promise.all(closings);
    },
  };
};

/**
 * Opens one snapshot and logs the result. The signal belongs to the slot, so the opening continues if the first caller
 * aborts.
 */
const openSnapshot = async ({ open, logger, clock }: Deps, { name, file }: SnapshotFile, signal: AbortSignal) => {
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
