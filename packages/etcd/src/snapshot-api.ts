/** What the rest of the daemon may ask of snapshot files. Implemented by `snapshot-stream.ts` and `open-snapshot.ts`. */
import type { EtcdClient } from './api';
import type { RunningSum } from './footer-sum';

/**
 * Streams the database of this member as it is now: chunks in order, the last 32 bytes are the SHA-256 of all before them. All of it is added to `sum`.
 * A chunk stays as it is until the one after the next is asked for: there may be two buffers in turn. Ends early with the signal.
 * Throws ETCD_UNAVAILABLE, TIMEOUT, CANCELLED.
 */
export type StreamSnapshot = (
  signal: AbortSignal,
  sum: RunningSum,
  options?: SnapshotOptions,
) => AsyncIterable<Uint8Array>;
export type SnapshotOptions = {
  /** Somebody waits for it: whoever writes meanwhile is not spared. */
  readonly isUrgent?: boolean;
};

/** A snapshot that was restored into a throwaway directory and is served by an etcd of its own that only this process reaches. */
export type OpenedSnapshot = {
  /** Reads only, by custom; what is written here is gone with `close`. */
  readonly client: Pick<EtcdClient, 'range' | 'get' | 'status'>;
  /** Restoring and starting, until it answered. */
  readonly restoreMs: number;
  /** Ends its etcd and removes the directory. Idempotent, never throws. */
  readonly close: () => Promise<void>;
};

/** Throws SNAPSHOT_CORRUPT when etcd refuses the file, NO_SPACE when there is no room for it beside the file. */
export type OpenSnapshot = (file: string, signal: AbortSignal) => Promise<OpenedSnapshot>;
