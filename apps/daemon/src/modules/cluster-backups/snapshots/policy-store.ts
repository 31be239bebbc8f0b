/** Stores the cluster-wide backup policy in etcd. Without a policy, each replica uses its configuration file. */

import { type BackupPolicyRecord, BackupPolicyRecordSchema } from '@quorate/core/cluster-backups/snapshots/catalog';
import { type BackupRules, BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit } from '../../../platform/store/txn';

/** The stored policy with its revision. `record` is null if the stored value is unreadable. */
export type FoundBackupPolicy = { readonly modRevision: bigint; readonly record: BackupPolicyRecord | null };

const KEY = keys.backupPolicy;
const codec = createCodec(BackupPolicyRecordSchema);

/** Parses the rules of a stored policy, which converts durations to milliseconds. */
export const parsePolicyRules = ({ rules }: Pick<BackupPolicyRecord, 'rules'>): BackupRules =>
  BackupRulesSchema.parse(rules);

export const createBackupPolicyStore = (etcd: Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>) => ({
  /** Returns the policy, or null if none is set. */
  find: async (signal: AbortSignal): Promise<FoundBackupPolicy | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(KEY, { signal }));
    return kv === null ? null : decodePolicy(kv);
  },
  /** Writes the policy if its revision is `expected` (0n for no policy). Returns `{ ok: false }` on a conflict. */
  put: (record: BackupPolicyRecord, expected: bigint, options: CommitOptions): Promise<CommitResult> =>
    commit(
      { etcd },
      { compares: [unchanged(expected)], then: [{ kind: 'put', key: KEY, value: codec.encode(record) }] },
      options,
    ),
  remove: (expected: bigint, options: CommitOptions): Promise<CommitResult> =>
    commit({ etcd }, { compares: [unchanged(expected)], then: [{ kind: 'delete', key: KEY }] }, options),
  /** Yields the current policy and then every change. If the watch throws, the caller must call this again. */
  follow: async function* (signal: AbortSignal): AsyncGenerator<FoundBackupPolicy | null> {
    const first = await confirmedRead(etcd, () => etcd.range({ prefix: KEY, limit: 1 }, { signal }));
    yield first.kvs[0] === undefined ? null : decodePolicy(first.kvs[0]);
    for await (const { events } of etcd.watch({ prefix: KEY, fromRevision: first.revision + 1n, signal }))
      for (const { kind, kv } of events) yield kind === 'put' ? decodePolicy(kv) : null;
  },
});
export type BackupPolicyStore = ReturnType<typeof createBackupPolicyStore>;

const unchanged = (expected: bigint): Compare => ({ kind: 'mod-revision', key: KEY, equals: expected });

const decodePolicy = (kv: KeyValue): FoundBackupPolicy => {
  try {
    return { modRevision: kv.modRevision, record: codec.decode(kv).value };
  } catch (error) {
    if (error instanceof AppError) return { modRevision: kv.modRevision, record: null };
    throw error;
  }
};
