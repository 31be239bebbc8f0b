/**
 * Inspects and cleans up etcd data that was just restored from a snapshot, before the cluster serves it. The cleanup
 * deletes sessions and all in-progress state of members, workers and joins that the new cluster does not have. Jobs are
 * kept. The queue later recovers or cancels the unfinished ones.
 */
import { basename } from 'node:path';
import { filterKinds, type RestoreTreatment } from '@quorate/core/browse/kinds';
import { formatLineage, withNewLineage } from '@quorate/core/suspension/lineage';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { createAuditStore } from '../../../platform/audit/store';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { pathToKey } from '../../../platform/store/walk-records';
import { credentialsCodec, userCodec } from '../../access/definitions/user';
import { type CaRecord, CaRecordSchema } from '../../certificates/ca-store';
import { type ClusterKeyRecord, ClusterKeyRecordSchema } from '../../certificates/cluster-key-store';
import { ReplicaRecordSchema } from '../definitions/replica';
import { createSuspensionStore } from '../suspension/store';

/** The highest Unicode code point. Appended to a prefix, it sorts after every key with that prefix. */
const MAX_CODE_POINT = '\u{10ffff}';
const deletePrefix = (prefix: string): Op => ({ kind: 'delete', key: prefix, through: `${prefix}${MAX_CODE_POINT}` });

/**
 * Returns the etcd operations that delete all record kinds with one of the given restore behaviors. For each kind, they
 * delete both the key itself and all keys below it.
 */
export const buildDeleteOps = (...behaviors: readonly RestoreTreatment[]): readonly Op[] =>
  filterKinds(({ restored }) => behaviors.includes(restored)).flatMap((kind) => [
    { kind: 'delete', key: pathToKey(kind) },
    deletePrefix(pathToKey(`${kind}/`)),
  ]);

/**
 * Deletes the records that must not survive a restore. The function is idempotent. Call it only on a private etcd that
 * has no other clients.
 */
export const cleanUpRestoredData = async (etcd: Pick<EtcdClient, 'txn'>, signal: AbortSignal): Promise<void> => {
  await etcd.txn({ compares: [], then: buildDeleteOps('deleted', 'always-deleted', 'expires') }, { signal });
};

/**
 * Switches restored data to another cluster key because the original key is lost. Deletes the data that only the lost
 * key can decrypt (2FA secrets and stored idempotency responses). Call it only on a private
 * etcd that has no other clients.
 *
 * @returns The names of the users whose 2FA was disabled.
 */
export const dropEncryptedData = async (
  etcd: Pick<EtcdClient, 'txn' | 'range' | 'get'>,
  record: Omit<ClusterKeyRecord, 'v'>,
  signal: AbortSignal,
): Promise<readonly string[]> => {
  const names: string[] = [];
  const put = (key: string, value: Uint8Array): Op => ({ kind: 'put', key, value });
  const clusterKey = put(keys.clusterKey, createCodec(ClusterKeyRecordSchema).encode({ v: 1, ...record }));
  await etcd.txn({ compares: [], then: [clusterKey, deletePrefix(keys.storedResponses)] }, { signal });
  for (const kv of (await etcd.range({ prefix: keys.credentials('') }, { signal })).kvs) {
    const { value: credentials } = credentialsCodec.decode(kv);
    if (credentials.twoFactor === null && credentials.pending === null) continue;
    await etcd.txn(
      {
        compares: [],
        then: [put(kv.key, credentialsCodec.encode({ ...credentials, twoFactor: null, pending: null }))],
      },
      { signal },
    );
    const user = await etcd.get(keys.user(credentials.id), { signal });
    if (user !== null && credentials.twoFactor !== null) names.push(userCodec.decode(user).value.userName);
  }
  return names;
};

/** The identity and position of the cluster from which restored data comes. */
export type RestoredFacts = {
  /** The CA record, or null if the data does not come from a Quorate cluster. */
  readonly ca: CaRecord | null;
  /** The ID of the cluster key, or null if the cluster was created without a cluster key. */
  readonly clusterKeyId: string | null;
  /** The highest generation that a replica of the old cluster reported, or 0 if no replica reported one. */
  readonly generation: number;
  readonly revision: bigint;
};

/**
 * Reads the records that identify the cluster to which the restored data belongs.
 *
 * @throws AppError `RECORD_UNREADABLE` if the CA record or the cluster key record cannot be decoded.
 */
export const readRestoredFacts = async (
  etcd: Pick<EtcdClient, 'get' | 'range'>,
  signal: AbortSignal,
): Promise<RestoredFacts> => {
  const ca = await etcd.get(keys.ca, { signal });
  const clusterKey = await etcd.get(keys.clusterKey, { signal });
  const replicas = await etcd.range({ prefix: keys.replicas, limit: 1_000 }, { signal });
  const replicaCodec = createCodec(ReplicaRecordSchema);
  const generations = replicas.kvs.map((kv) => readGenerationOrZero(() => replicaCodec.decode(kv).value.generation));
  return {
    ca: ca === null ? null : createCodec(CaRecordSchema).decode(ca).value,
    clusterKeyId: clusterKey === null ? null : createCodec(ClusterKeyRecordSchema).decode(clusterKey).value.keyId,
    generation: Math.max(0, ...generations),
    revision: replicas.revision,
  };
};

/** Returns the result of `read`, or 0 if the replica record cannot be decoded. */
const readGenerationOrZero = (read: () => number): number => {
  try {
    return read();
  } catch {
    return 0;
  }
};

type LineageOptions = {
  /** The path of the snapshot file. */
  readonly file: string;
  /** The name of the replica on which the snapshot was restored. */
  readonly name: string;
  /** The user who confirmed that the new cluster replaces the original cluster, or null if nobody did. */
  readonly takeoverConfirmedBy: string | null;
  readonly generation: number;
  readonly nowMs: number;
};

/**
 * Starts a new lineage for the restored cluster. If a user confirmed the takeover, the function writes an audit entry.
 * Otherwise it suspends the cluster. This state is written before the data is served, so that no replica of a cloned
 * cluster can act on external systems by accident.
 */
export const startLineage = async (
  etcd: EtcdClient,
  { file, name, takeoverConfirmedBy: by, generation, nowMs }: LineageOptions,
  signal: AbortSignal,
): Promise<void> => {
  const description = `restored from ${basename(file)} on ${name}`;
  const suspension = by === null ? { reason: 'restored' as const, message: description, sinceMs: nowMs } : null;
  const confirmation = by === null ? null : { by, atMs: nowMs };
  await createSuspensionStore(etcd).change(
    (record) =>
      withNewLineage(record, {
        lineage: formatLineage(generation, randomHex(3)),
        hold: suspension,
        confirmation,
      }),
    { signal },
  );
  if (by === null) return;
  const actor = { kind: 'admin-socket' as const, name: by, id: null, role: 'admin' };
  const entry = {
    at: new Date(nowMs).toISOString(),
    actor,
    from: 'this host',
    replica: name,
    action: 'cluster.takeOver',
    target: '',
    input: '{}',
  };
  await createAuditStore(etcd).append(
    {
      ...entry,
      before: null,
      after: JSON.stringify({ description, generation }),
      result: 'done',
      code: null,
      requestId: '',
    },
    undefined,
    {
      signal,
    },
  );
};
