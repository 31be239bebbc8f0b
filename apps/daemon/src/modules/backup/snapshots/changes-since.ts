/** Whether anything has changed that a backup is for: the history is read on from where it was read up to, so that a quiet cluster costs next to nothing. */
import { factsOf, kindOf } from '@quorate/core/browse/kinds';
import { parseJobId } from '@quorate/core/jobs/job-id';
import type { EtcdClient } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { pathOf } from '../../../platform/store/walk-records';
import { queueIdOfClass } from '../../jobs/store/queues-store';

type ChangesEtcd = Pick<EtcdClient, 'range' | 'status' | 'watch'>;
export type Changes = {
  readonly isChanged: boolean;
  /** Everything up to this revision has been looked at; when something has changed, nothing more needs to be. */
  readonly upTo: bigint;
};

/**
 * For a watch that begins in the past etcd reads all history since then into memory, again for each thousand revisions that it sends, and takes no write meanwhile:
 * after a busy hour that was a gigabyte, and kept a member from answering for seconds. So much bookkeeping alone is rare, and costs one snapshot.
 */
export const REVISIONS_MAX = 1_000n;

/** Looks at every change from a revision on up to now, or to the first that counts. What is compacted or too much counts as changed. Throws as a read does. */
export const lookForChanges = async (
  etcd: ChangesEtcd,
  { from, isInternal }: { readonly from: bigint; readonly isInternal: (key: string) => boolean },
  signal: AbortSignal,
): Promise<Changes> => {
  const { revision: now } = await confirmedRead(etcd, () =>
    etcd.range({ prefix: keys.ca, limit: 1, keysOnly: true }, { signal }),
  );
  if (now < from) return { isChanged: false, upTo: now };
  if (now - from >= REVISIONS_MAX) return { isChanged: true, upTo: now };
  const stopping = new AbortController();
  const stop = () => stopping.abort(signal.reason);
  signal.addEventListener('abort', stop, { once: true });
  try {
    for await (const { events } of etcd.watch({ prefix: '', fromRevision: from, signal: stopping.signal })) {
      if (!events.every(({ kv }) => isInternal(kv.key))) return { isChanged: true, upTo: now };
      const last = events.at(-1)?.kv.modRevision ?? 0n;
      // Each revision has at least one change.
      if (last >= now) return { isChanged: false, upTo: last };
    }
    signal.throwIfAborted();
    return { isChanged: true, upTo: now };
  } catch (error) {
    if (isEtcdFailure(error, 'compacted')) return { isChanged: true, upTo: now };
    throw error;
  } finally {
    signal.removeEventListener('abort', stop);
    stopping.abort();
  }
};

/** Tells what Quorate keeps for itself from what a backup is for; the jobs of `queue`, for any of these replicas, belong to the former. */
export const createBookkeepingTest = (queue: string, replicas: readonly string[]): ((key: string) => boolean) => {
  const queueIds = new Set([null, ...replicas].map((replica) => queueIdOfClass({ queue, kind: null, replica })));
  return (key) => {
    if (factsOf(kindOf(pathOf(key))).is !== undefined) return true;
    if (!key.startsWith(keys.jobs.root)) return false;
    // Records of jobs and of queues name the queue in one part of their key, by itself or within the id of a job.
    return key
      .slice(keys.jobs.root.length)
      .split('/')
      .some((one) => queueIds.has(one) || queueIds.has(parseJobId(one)?.queueId ?? ''));
  };
};
