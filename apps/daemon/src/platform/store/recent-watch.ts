/** Limits how far back a watch can start when an API client chooses the start revision. */
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, WatchBatch } from '@quorate/etcd/api';

/**
 * How far in the past such a watch may start. To serve a watch from the past, etcd reads every write since that
 * revision, whatever its key. The value equals the number of revisions that `maintenance.compact` keeps by default.
 */
export const MAX_RESUME_REVISIONS = 10_000n;

/**
 * Like `EtcdClient.watch`, but treats history older than {@link MAX_RESUME_REVISIONS} as compacted. Callers already
 * handle compaction by sending the current state instead.
 * @throws AppError with `data.etcd` "compacted", and the errors of `EtcdClient.watch`.
 */
export async function* watchRecent(
  etcd: Pick<EtcdClient, 'range' | 'watch'>,
  options: { readonly prefix: string; readonly fromRevision: bigint; readonly signal: AbortSignal },
): AsyncGenerator<WatchBatch> {
  const { prefix, fromRevision, signal } = options;
  // This range holds at most one key. Only the revision of the response is used.
  const current = await etcd
    .range({ prefix, before: `${prefix}\0`, keysOnly: true, serializable: true }, { signal })
    .catch((error: unknown) => {
      // A watch ends without an error when its signal aborts.
      if (signal.aborted) return null;
      throw error;
    });
  if (current === null) return;
  if (current.revision - fromRevision >= MAX_RESUME_REVISIONS)
    throw new AppError('TIMEOUT', {
      message: 'the start revision of the watch is too old',
      data: { etcd: 'compacted', outcome: 'not-applied' },
    });
  yield* etcd.watch(options);
}
