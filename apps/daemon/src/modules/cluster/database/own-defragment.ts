/**
 * Defragments the member of this replica for another replica that asks. The call may take minutes, longer than a connection may be silent: so it
 * answers "not yet" after a while and is asked again, by the same name of the run.
 */
import type { Defragmented } from '@quorate/core/api/database';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';

type Deps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'defragment'>;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  /** Hears how large the database is when all that was free is gone; resolves when this member takes writes, as far as that is up to it. */
  readonly makeRoom?: (databaseBytes: number) => Promise<void>;
};

/** A gigabyte takes some ten seconds. */
const CALL_MS = 9 * 60_000;
/** Less than half of what a connection may be silent. */
const ANSWER_MS = 15_000;

export type OwnDefragment = {
  /** Begins, or goes on waiting for the run of this name; null: not done yet. Throws CONFLICT while another run is under way. */
  readonly ask: (run: string, signal: AbortSignal) => Promise<Defragmented | null>;
};

export const createOwnDefragment = (deps: Deps): OwnDefragment => {
  let current: { readonly run: string; isOver: boolean; readonly work: Promise<Defragmented> } | null = null;

  const begin = (run: string) => {
    const begun = { run, isOver: false, work: defragment(deps) };
    // Whoever asks hears how it ended; nobody may.
    begun.work
      .catch(() => undefined)
      .finally(() => {
        begun.isOver = true;
      });
    return begun;
  };

  return {
    ask: async (run, signal) => {
      if (current !== null && current.run !== run && !current.isOver)
        throw new AppError('CONFLICT', {
          message: 'this member is already being defragmented',
          hint: 'Wait for the defragmentation to finish.',
        });
      current = current?.run === run ? current : begin(run);
      const waiting = new AbortController();
      const notYet = deps.clock.sleep(ANSWER_MS, AbortSignal.any([signal, waiting.signal])).then(() => null);
      try {
        return await Promise.race([current.work, notYet]);
      } finally {
        notYet.catch(() => undefined);
        waiting.abort();
      }
    },
  };
};

const defragment = async ({ etcd, clock, makeRoom }: Deps): Promise<Defragmented> => {
  const before = await etcd.status();
  const startedAt = clock.monotonic();
  await etcd.defragment({ timeoutMs: CALL_MS });
  const tookMs = Math.round(clock.monotonic() - startedAt);
  const bytesAfter = Number((await etcd.status()).dbSizeBytes);
  await makeRoom?.(bytesAfter);
  return { bytesBefore: Number(before.dbSizeBytes), bytesAfter, tookMs };
};
