/** Finds the unfinished jobs that hold unique keys. */
import { getEnqueueTimeMs } from '@quorate/core/jobs/job-id';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { commit } from '../../../platform/store/txn';
import { decodeUnique } from './changes-store';
import { readStates } from './dependents-store';
import { deleteOp, unchanged } from './records';
import type { JobsEtcd } from './worker-store';

/** A younger holder is not looked up, so that bursts of duplicates stay cheap. */
const VERIFY_AFTER_MS = 60_000;

/**
 * Returns the ID of the holder for each of these etcd keys that exists. At most `MAX_TXN_OPS` keys can be read.
 *
 * A job with a corrupt record cannot release its key, which would then suppress all later jobs. A key whose holder has
 * finished or no longer exists is therefore deleted here, and is not returned.
 */
export const findUniqueHolders = async (
  { etcd, clock }: { readonly etcd: JobsEtcd; readonly clock: Pick<Clock, 'now'> },
  etcdKeys: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, string>> => {
  if (etcdKeys.length === 0) return new Map();
  const reads = etcdKeys.map((key): Op => ({ kind: 'get', key }));
  const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
  const found = gets.flatMap((kv) => (kv === null ? [] : [{ kv, id: decodeUnique(kv) }]));
  const verifyBeforeMs = clock.now() - VERIFY_AFTER_MS;
  const oldIds = found.flatMap(({ id }) => (getEnqueueTimeMs(id) < verifyBeforeMs ? [id] : []));
  const states = await readStates(etcd, oldIds, signal);
  const holders = new Map<string, string>();
  for (const { kv, id } of found) {
    if ((states.get(id) ?? 'open') === 'open') holders.set(kv.key, id);
    // If the holder has only just finished, its outcome has deleted the key, and the comparison fails.
    else await commit({ etcd }, { compares: [unchanged(kv)], then: [deleteOp(kv.key)] }, { signal });
  }
  return holders;
};
