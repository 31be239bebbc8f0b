/**
 * Defragments the local etcd member on request. Defragmenting can take minutes, which is longer than a connection may
 * stay idle. A request therefore returns null after a while, and the caller repeats it with the same run ID.
 */
import type { DefragmentResult } from '@quorate/core/cluster/defragmentation';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';

type Deps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'defragment'>;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  /**
   * Called with the database size after defragmentation. Resolves when the local member's quota no longer blocks
   * writes.
   */
  readonly raiseQuotaIfFull?: (databaseBytes: number) => Promise<void>;
};

/** Defragmenting takes about ten seconds per gigabyte. */
const DEFRAGMENT_TIMEOUT_MS = 9 * 60_000;
/** Less than half of the idle timeout of a connection. */
const LONG_POLL_MS = 15_000;

export type LocalDefragmenter = {
  /**
   * Starts the run with this ID, or keeps waiting for it. Resolves to null if the run has not finished yet.
   * @throws AppError `CONFLICT` while another run is in progress.
   */
  readonly poll: (run: string, signal: AbortSignal) => Promise<DefragmentResult | null>;
};

/** Creates the defragmenter of the local member, which allows one run at a time. */
export const createLocalDefragmenter = (deps: Deps): LocalDefragmenter => {
  let current: { readonly run: string; isFinished: boolean; readonly work: Promise<DefragmentResult> } | null = null;

  const start = (run: string) => {
    const started = { run, isFinished: false, work: defragment(deps) };
    // Callers of `poll` receive the error. This handler prevents an unhandled rejection if no caller is waiting.
    started.work
      .catch(() => undefined)
      .finally(() => {
        started.isFinished = true;
      });
    return started;
  };

  return {
    poll: async (run, signal) => {
      if (current !== null && current.run !== run && !current.isFinished)
        throw new AppError('CONFLICT', {
          message: 'this member is already being defragmented',
          hint: 'Wait for the defragmentation to finish.',
        });
      current = current?.run === run ? current : start(run);
      const timerController = new AbortController();
      const timeout = deps.clock
        .sleep(LONG_POLL_MS, AbortSignal.any([signal, timerController.signal]))
        .then(() => null);
      try {
        return await Promise.race([current.work, timeout]);
      } finally {
        timeout.catch(() => undefined);
        timerController.abort();
      }
    },
  };
};

const defragment = async ({ etcd, clock, raiseQuotaIfFull }: Deps): Promise<DefragmentResult> => {
  const before = await etcd.status();
  const startedAt = clock.monotonic();
  await etcd.defragment({ timeoutMs: DEFRAGMENT_TIMEOUT_MS });
  const tookMs = Math.round(clock.monotonic() - startedAt);
  const bytesAfter = Number((await etcd.status()).dbSizeBytes);
  await raiseQuotaIfFull?.(bytesAfter);
  return { bytesBefore: Number(before.dbSizeBytes), bytesAfter, tookMs };
};
