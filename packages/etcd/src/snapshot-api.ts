/** Types for creating snapshots (`snapshot-stream.ts`) and for reading their contents (`open-snapshot.ts`). */
import type { EtcdClient } from './api';
import type { SnapshotHasher } from './snapshot-hasher';

/**
 * Streams a snapshot of the member's database and adds every chunk to the hasher. The last 32 bytes are the SHA-256
 * hash of the preceding bytes. A chunk is valid only until the next one is requested.
 * @throws AppError `ETCD_UNAVAILABLE`, `TIMEOUT` or `CANCELLED`.
 */
export type StreamSnapshot = (
  signal: AbortSignal,
  hasher: SnapshotHasher,
  options?: SnapshotOptions,
) => AsyncIterable<Uint8Array>;
export type SnapshotOptions = {
  /** Disables the throttling that protects concurrent writes. Set this when a caller is waiting for the snapshot. */
  readonly isUrgent?: boolean;
};

/** A snapshot that was restored into a temporary directory and is served by a private etcd. */
export type OpenedSnapshot = {
  /** A client for reading the snapshot's keys. */
  readonly client: Pick<EtcdClient, 'range' | 'get' | 'status'>;
  /** The time from the start of the restore until etcd was ready. */
  readonly restoreMs: number;
  /** Stops etcd and removes the directory. Idempotent and never throws. */
  readonly close: () => Promise<void>;
};

/**
 * Opens a snapshot file for reading.
 * @throws AppError `SNAPSHOT_CORRUPT` if etcd rejects the file, or `NO_SPACE` if the disk has too little space.
 */
export type OpenSnapshot = (file: string, signal: AbortSignal) => Promise<OpenedSnapshot>;
