/**
 * Prevents snapshots and defragmentation of a member from overlapping. To defragment, etcd closes its database file,
 * which waits for all snapshot readers, and etcd serves no requests during that wait. A slow snapshot could make the
 * member unavailable for minutes.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { createMutex } from '@quorate/kit/mutex';
import type { EtcdClient } from './api';
import type { StreamSnapshot } from './snapshot-api';

/**
 * An unthrottled snapshot takes about ten seconds per gigabyte. This is much shorter than the defragmentation lock's
 * TTL.
 */
const SNAPSHOT_WAIT_MS = 60_000;

type Defragment = EtcdClient['defragment'];

export type SnapshotGate = {
  /** Wraps a snapshot stream so that it starts only when no defragmentation is running or queued before it. */
  readonly snapshot: (stream: StreamSnapshot) => StreamSnapshot;
  /**
   * Wraps `defragment` so that it waits for running snapshots and blocks new ones. Throws CONFLICT if the wait times
   * out.
   */
  readonly defragment: (defragment: Defragment) => Defragment;
  readonly isSnapshotRunning: () => boolean;
};

/** Creates the gate for one member. `timeoutMs` limits how long a defragmentation waits for snapshots. */
export const createSnapshotGate = ({
  timeoutMs = SNAPSHOT_WAIT_MS,
}: {
  readonly timeoutMs?: number;
} = {}): SnapshotGate => {
  const withLock = createMutex();
  const neverAborted = new AbortController().signal;
  const activeSnapshots = new Set<Promise<void>>();

  return {
    isSnapshotRunning: () => activeSnapshots.size > 0,
    snapshot: (stream) =>
      async function* waiting(signal, hasher, options) {
        let markFinished: () => void = () => undefined;
        const finished = new Promise<void>((resolve) => {
          markFinished = resolve;
        });
        // Queue behind any running or waiting defragmentation.
        await raceAbort(
          withLock(async () => void activeSnapshots.add(finished), signal),
          signal,
        );
        try {
          yield* stream(signal, hasher, options);
        } finally {
          activeSnapshots.delete(finished);
          markFinished();
        }
      },
    defragment: (defragment) => (call) =>
      withLock(async () => {
        await raceAbort(Promise.all(activeSnapshots), withTimeout(call?.signal, timeoutMs)).catch((error: unknown) => {
          throw call?.signal?.aborted ? error : snapshotInProgressError();
        });
        return defragment(call);
      }, call?.signal ?? neverAborted),
  };
};

const snapshotInProgressError = (): AppError =>
  new AppError('CONFLICT', {
    message: 'cannot defragment this member while it is creating an etcd snapshot',
    hint: advice`Retry after the backup appears in ${step('list-cluster-backups')}, or cancel the backup job.`,
  });
