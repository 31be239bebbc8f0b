import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import {
  adoptPendingKey,
  loadOrCreatePendingKey,
  readPendingKey,
  type StoredClusterKey,
  saveClusterKey,
  withCurrent,
} from '@quorate/pki/cluster-key';
import type { ClusterKeyStore } from '../certificates/cluster-key-store';

export type SettleClusterKeyDeps = {
  readonly store: ClusterKeyStore;
  readonly file: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly memberName: string;
  /** The key with this id from another voter; null when none gives it now. */
  readonly fetch: (keyId: string, signal: AbortSignal) => Promise<StoredClusterKey | null>;
};

/**
 * Brings the cluster key of a voter and the row in etcd together. The row decides: the first voter writes it, all others compare, and a voter
 * without a key gets the one that it names. In a cluster without a row (it began with an older version) a voter without a key offers a new
 * one; of several only the first becomes the cluster's.
 *
 * Resolves to the key, on disk by then; null when only others hold it and none of them answers: to be repeated. Throws CLUSTER_KEY_DIVERGED
 * naming file and row: what this replica sealed nobody else could open.
 */
export const settleClusterKey = async (
  deps: SettleClusterKeyDeps,
  local: StoredClusterKey | null,
  signal: AbortSignal,
): Promise<StoredClusterKey | null> => {
  if (local !== null) {
    const decided = await decide(deps, local.key.keyId, signal);
    if (decided === local.key.keyId) return local;
    // Replaced while this one was away, or data of the time before: the row says which of the keys here is in use.
    const own = withCurrent(local, decided);
    if (own === null) throw diverged(deps.file, local.key.keyId, decided);
    await saveClusterKey(deps.file, own);
    return own;
  }
  const row = await deps.store.get({ signal });
  const decided = row?.keyId ?? (await decide(deps, (await loadOrCreatePendingKey(deps.file)).key.keyId, signal));
  const pending = await readPendingKey(deps.file);
  if (pending?.key.keyId === decided) {
    await adoptPendingKey(deps.file);
    return pending;
  }
  const fetched = await deps.fetch(decided, signal);
  if (fetched !== null) await saveClusterKey(deps.file, fetched);
  return fetched;
};

/** The id of the cluster's key: the one in the row, which is `offered` when there was none. */
const decide = async (
  { store, clock, memberName }: SettleClusterKeyDeps,
  offered: string,
  signal: AbortSignal,
): Promise<string> => {
  const row = await store.get({ signal });
  if (row !== null) return row.keyId;
  if (await store.create({ v: 1, keyId: offered, createdAtMs: clock.now(), createdBy: memberName }, { signal }))
    return offered;
  const winner = await store.get({ signal });
  if (winner === null)
    throw new AppError('CONFLICT', {
      message: 'the cluster key record was deleted from etcd while this replica was starting',
    });
  return winner.keyId;
};

const diverged = (file: string, fileKeyId: string, rowKeyId: string): AppError =>
  new AppError('CLUSTER_KEY_DIVERGED', {
    message: `the cluster key in ${file} has the ID ${fileKeyId}, but the key ID recorded in etcd is ${rowKeyId}`,
    hint: `Copy the matching cluster.key from any voter or from the recovery kit to ${file}. If other voters are running, you can delete the file instead. This replica will then fetch the key from them.`,
    data: { file, fileKeyId, rowKeyId },
  });
