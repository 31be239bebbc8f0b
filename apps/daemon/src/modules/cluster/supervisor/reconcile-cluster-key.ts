// Makes sure at startup that a voter uses the cluster key whose ID is recorded in etcd.

import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import {
  adoptPendingKey,
  loadOrCreatePendingKey,
  readPendingKey,
  type StoredClusterKey,
  saveClusterKey,
  withCurrentKey,
} from '@quorate/pki/cluster-key';
import type { ClusterKeyStore } from '../../certificates/cluster-key-store';

export type ReconcileClusterKeyDeps = {
  readonly store: ClusterKeyStore;
  readonly file: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly memberName: string;
  /** Fetches the key with this ID from another voter. Resolves to null if no voter provides it at the moment. */
  readonly fetch: (keyId: string, signal: AbortSignal) => Promise<StoredClusterKey | null>;
};

/**
 * Reconciles a voter's cluster key with the record in etcd, which is authoritative. The first voter creates the record
 * and all other voters compare their key with it. A voter without a key fetches the key that the record names.
 *
 * If there is no record yet, a voter without a key proposes a new key, and the first proposal wins.
 *
 * @returns The key, which is saved on disk, or null if it could not be fetched. The caller should then retry.
 * @throws AppError `CLUSTER_KEY_DIVERGED` if the key file does not contain the recorded key, because other replicas
 *   could not decrypt what this replica encrypts.
 */
export const reconcileClusterKey = async (
  deps: ReconcileClusterKeyDeps,
  local: StoredClusterKey | null,
  signal: AbortSignal,
): Promise<StoredClusterKey | null> => {
  if (local !== null) {
    const recordedKeyId = await getOrProposeKeyId(deps, local.key.keyId, signal);
    if (recordedKeyId === local.key.keyId) return local;
    // Either the key was rotated while this replica was offline, or the data predates a rotation. The record determines
    // which of the local keys is current.
    const reordered = withCurrentKey(local, recordedKeyId);
    if (reordered === null) throw keyDivergedError(deps.file, local.key.keyId, recordedKeyId);
    await saveClusterKey(deps.file, reordered);
    return reordered;
  }
  const record = await deps.store.get({ signal });
  const recordedKeyId =
    record?.keyId ?? (await getOrProposeKeyId(deps, (await loadOrCreatePendingKey(deps.file)).key.keyId, signal));
  const pending = await readPendingKey(deps.file);
  if (pending?.key.keyId === recordedKeyId) {
    await adoptPendingKey(deps.file);
    return pending;
  }
  const fetched = await deps.fetch(recordedKeyId, signal);
  if (fetched !== null) await saveClusterKey(deps.file, fetched);
  return fetched;
};

/** Returns the key ID in the record. If there is no record yet, tries to create it with `proposedKeyId`. */
const getOrProposeKeyId = async (
  { store, clock, memberName }: ReconcileClusterKeyDeps,
  proposedKeyId: string,
  signal: AbortSignal,
): Promise<string> => {
  const record = await store.get({ signal });
  if (record !== null) return record.keyId;
  if (await store.create({ v: 1, keyId: proposedKeyId, createdAtMs: clock.now(), createdBy: memberName }, { signal }))
    return proposedKeyId;
  const winner = await store.get({ signal });
  if (winner === null)
    throw new AppError('CONFLICT', {
      message: 'the cluster key record was deleted from etcd while this replica was starting',
    });
  return winner.keyId;
};

const keyDivergedError = (file: string, fileKeyId: string, rowKeyId: string): AppError =>
  new AppError('CLUSTER_KEY_DIVERGED', {
    message: `the cluster key in ${file} has the ID ${fileKeyId}, but the key ID recorded in etcd is ${rowKeyId}`,
    hint: `Copy the matching cluster.key from any voter or from the recovery kit to ${file}. If other voters are running, you can delete the file instead. This replica will then fetch the key from them.`,
    data: { file, fileKeyId, rowKeyId },
  });
