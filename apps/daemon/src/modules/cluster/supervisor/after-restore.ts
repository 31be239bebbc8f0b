/**
 * What must not live again when data are restored: whoever was signed in then, and what was under way with members, workers and joins that the new
 * cluster does not have. Jobs stay: those that ran are taken over as from workers that died.
 */
import { basename } from 'node:path';
import { type Fate, kindsThat } from '@quorate/core/browse/kinds';
import { begun, lineageOf } from '@quorate/core/outward/lineage';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { createAuditStore } from '../../../platform/audit/store';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { keyOfPath } from '../../../platform/store/walk-records';
import { credentialsCodec, userCodec } from '../../access/users/store';
import { type CaRow, CaRowSchema } from '../certificates/ca-store';
import { type ClusterKeyRow, ClusterKeyRowSchema } from '../certificates/cluster-key-store';
import { ReplicaRowSchema } from '../membership/replicas-store';
import { createOutwardStore } from '../suspension/store';

/** Behind every key that begins so. */
const LAST = '\u{10ffff}';
const below = (prefix: string): Op => ({ kind: 'delete', key: prefix, through: `${prefix}${LAST}` });

/** Takes out the kinds of these fates: each is one record, or those below it. */
export const takeOut = (...fates: readonly Fate[]): readonly Op[] =>
  kindsThat(({ restored }) => restored !== undefined && fates.includes(restored)).flatMap((kind) => [
    { kind: 'delete', key: keyOfPath(kind) },
    below(keyOfPath(`${kind}/`)),
  ]);

/** May be repeated. For data that one etcd serves and nobody else uses yet. Throws as a write does. */
export const tidyRestored = async (etcd: Pick<EtcdClient, 'txn'>, signal: AbortSignal): Promise<void> => {
  await etcd.txn({ compares: [], then: takeOut('goes', 'ends', 'expires') }, { signal });
};

/**
 * Takes out what only a cluster key opens that is lost, and has the data go on under another one: second factors, and answers to changes. For data that one etcd
 * serves and nobody else uses yet. Resolves to the names of the users whose second factor is gone.
 */
export const dropSealed = async (
  etcd: Pick<EtcdClient, 'txn' | 'range' | 'get'>,
  row: Omit<ClusterKeyRow, 'v'>,
  signal: AbortSignal,
): Promise<readonly string[]> => {
  const names: string[] = [];
  const put = (key: string, value: Uint8Array): Op => ({ kind: 'put', key, value });
  const clusterKey = put(keys.clusterKey, createCodec(ClusterKeyRowSchema).encode({ v: 1, ...row }));
  await etcd.txn(
    { compares: [], then: [clusterKey, below(keys.once), { kind: 'delete', key: keys.keyRotation }] },
    { signal },
  );
  for (const kv of (await etcd.range({ prefix: keys.credentials('') }, { signal })).kvs) {
    const { value: credentials } = credentialsCodec.decode(kv);
    if (credentials.secondFactor === null && credentials.pending === null) continue;
    await etcd.txn(
      {
        compares: [],
        then: [put(kv.key, credentialsCodec.encode({ ...credentials, secondFactor: null, pending: null }))],
      },
      { signal },
    );
    const user = await etcd.get(keys.user(credentials.id), { signal });
    if (user !== null && credentials.secondFactor !== null) names.push(userCodec.decode(user).value.userName);
  }
  return names;
};

export type RestoredFacts = {
  /** Null: no data of Quorate. */
  readonly ca: CaRow | null;
  /** Null: a cluster that began without one. */
  readonly clusterKeyId: string | null;
  /** The highest that a replica of the old cluster had; 0: none has told. */
  readonly generation: number;
  readonly revision: bigint;
};

/** Whose data these are. Throws RECORD_UNREADABLE. */
export const readRestored = async (
  etcd: Pick<EtcdClient, 'get' | 'range'>,
  signal: AbortSignal,
): Promise<RestoredFacts> => {
  const ca = await etcd.get(keys.ca, { signal });
  const clusterKey = await etcd.get(keys.clusterKey, { signal });
  const replicas = await etcd.range({ prefix: keys.replicas, limit: 1_000 }, { signal });
  const rows = createCodec(ReplicaRowSchema);
  const generations = replicas.kvs.map((kv) => generationOf(() => rows.decode(kv).value.generation));
  return {
    ca: ca === null ? null : createCodec(CaRowSchema).decode(ca).value,
    clusterKeyId: clusterKey === null ? null : createCodec(ClusterKeyRowSchema).decode(clusterKey).value.keyId,
    generation: Math.max(0, ...generations),
    revision: replicas.revision,
  };
};

/** A row that cannot be read tells nothing. */
const generationOf = (read: () => number): number => {
  try {
    return read();
  } catch {
    return 0;
  }
};

type Beginning = {
  /** The snapshot, and the replica that it was restored on. */
  readonly file: string;
  readonly name: string;
  /** Who said that the new cluster takes the place of the one that the snapshot is from; null: nobody. */
  readonly takesOverBy: string | null;
  readonly generation: number;
  readonly nowMs: number;
};

/** Whether the new cluster acts outwards stands in its data before anybody serves them: no replica of a copy can miss it. */
export const beginLineage = async (
  etcd: EtcdClient,
  { file, name, takesOverBy: by, generation, nowMs }: Beginning,
  signal: AbortSignal,
): Promise<void> => {
  const what = `restored from ${basename(file)} on ${name}`;
  const hold = by === null ? { why: 'restored' as const, what, sinceMs: nowMs } : null;
  const said = by === null ? null : { by, atMs: nowMs };
  await createOutwardStore(etcd).change(
    (row) => begun(row, { lineage: lineageOf(generation, randomHex(3)), hold, said }),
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
    { ...entry, before: null, after: JSON.stringify({ what, generation }), result: 'done', code: null, requestId: '' },
    undefined,
    {
      signal,
    },
  );
};
