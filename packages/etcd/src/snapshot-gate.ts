/**
 * Snapshots and defragmentation of one member keep out of each other's way. To defragment, etcd closes its database file, and for that it waits until nobody
 * reads a snapshot any more; until then it answers nobody. With a snapshot that is taken slowly the member would be gone for minutes.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { EtcdClient } from './api';
import type { StreamSnapshot } from './snapshot-api';

/** A gigabyte is read in some ten seconds, unless that is slowed down. Much less than the lock of a defragmentation lasts. */
const PATIENCE_MS = 60_000;

type Defragment = EtcdClient['defragment'];

export type SnapshotGate = {
  /** The same stream, which begins when nothing is being defragmented. */
  readonly snapshot: (stream: StreamSnapshot) => StreamSnapshot;
  /** The same, when no snapshot is being read; none begins before it is done. Throws CONFLICT when that takes too long. */
  readonly defragment: (defragment: Defragment) => Defragment;
};

export const createSnapshotGate = ({
  patienceMs = PATIENCE_MS,
}: {
  readonly patienceMs?: number;
} = {}): SnapshotGate => {
  const inTurn = createOneAtATime();
  const never = new AbortController().signal;
  const reading = new Set<Promise<void>>();

  return {
    snapshot: (stream) =>
      async function* waiting(signal, sum, options) {
        let end: () => void = () => undefined;
        const read = new Promise<void>((resolve) => {
          end = resolve;
        });
        // Behind whoever defragments, or waits to.
        await raceAbort(
          inTurn(async () => void reading.add(read), signal),
          signal,
        );
        try {
          yield* stream(signal, sum, options);
        } finally {
          reading.delete(read);
          end();
        }
      },
    defragment: (defragment) => (call) =>
      inTurn(async () => {
        await raceAbort(Promise.all(reading), withTimeout(call?.signal, patienceMs)).catch((error: unknown) => {
          throw call?.signal?.aborted ? error : stillRead();
        });
        return defragment(call);
      }, call?.signal ?? never),
  };
};

const stillRead = (): AppError =>
  new AppError('CONFLICT', {
    message: 'cannot defragment this member while it is creating an etcd snapshot',
    hint: 'Retry after the backup appears in "quorate backup list", or cancel the backup job.',
  });
