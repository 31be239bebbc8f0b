/**
 * Detects whether user data has changed since a snapshot, so that an idle cluster can skip scheduled backups. The etcd
 * history is read incrementally, which is cheap on an idle cluster.
 */
import { getKindTraits, getRecordKind } from '@quorate/core/browse/kinds';
import { getJobQueueId } from '@quorate/core/jobs/job-id';
import type { EtcdClient } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { keyToPath } from '../../../platform/store/walk-records';
import { queueIdOfClass } from '../../jobs/store/queues-store';

type ChangesEtcd = Pick<EtcdClient, 'range' | 'status' | 'watch'>;
export type Changes = {
  readonly isChanged: boolean;
  /** The last revision that was examined. After a change is found, later revisions do not need to be examined. */
  readonly upTo: bigint;
};

/**
 * The maximum number of revisions to examine. For a watch that starts in the past, etcd loads all history since then
 * into memory for every 1,000 revisions it sends, and blocks writes meanwhile. After a busy hour, that took a gigabyte
 * and stalled a member for seconds. It is rare for this many revisions to be only bookkeeping, and assuming a change
 * costs just one extra snapshot.
 */
export const REVISIONS_MAX = 1_000n;

/**
 * Scans the history from revision `from` until it finds a change to a key that is not internal. A history that is
 * compacted or too long counts as changed. etcd read errors are passed on.
 */
export const scanForChanges = async (
  etcd: ChangesEtcd,
  { from, isInternal }: { readonly from: bigint; readonly isInternal: (key: string) => boolean },
  signal: AbortSignal,
): Promise<Changes> => {
  const { revision: currentRevision } = await confirmedRead(etcd, () =>
    etcd.range({ prefix: keys.ca, limit: 1, keysOnly: true }, { signal }),
  );
  if (currentRevision < from) return { isChanged: false, upTo: currentRevision };
  if (currentRevision - from >= REVISIONS_MAX) return { isChanged: true, upTo: currentRevision };
  const stopping = new AbortController();
  const stop = () => stopping.abort(signal.reason);
  signal.addEventListener('abort', stop, { once: true });
  try {
    for await (const { events } of etcd.watch({ prefix: '', fromRevision: from, signal: stopping.signal })) {
      if (!events.every(({ kv }) => isInternal(kv.key))) return { isChanged: true, upTo: currentRevision };
      const last = events.at(-1)?.kv.modRevision ?? 0n;
      // Every revision has at least one event, so the watch always reaches the current revision.
      if (last >= currentRevision) return { isChanged: false, upTo: last };
    }
    signal.throwIfAborted();
    return { isChanged: true, upTo: currentRevision };
  } catch (error) {
    if (isEtcdFailure(error, 'compacted')) return { isChanged: true, upTo: currentRevision };
    throw error;
  } finally {
    signal.removeEventListener('abort', stop);
    stopping.abort();
  }
};

/**
 * Returns a predicate for Quorate's bookkeeping keys, whose changes do not require a new backup. These include the jobs
 * in `queue` for any of the given replicas.
 */
export const createBookkeepingPredicate = (queue: string, replicas: readonly string[]): ((key: string) => boolean) => {
  const queueIds = new Set([null, ...replicas].map((replica) => queueIdOfClass({ queue, kind: null, replica })));
  return (key) => {
    if (getKindTraits(getRecordKind(keyToPath(key))).category !== undefined) return true;
    if (!key.startsWith(keys.jobs.root)) return false;
    // One path segment of a job or queue key is the queue ID, or is a job ID or page name that starts with it.
    return key
      .slice(keys.jobs.root.length)
      .split('/')
      .some((segment) => queueIds.has(getJobQueueId(segment)));
  };
};
