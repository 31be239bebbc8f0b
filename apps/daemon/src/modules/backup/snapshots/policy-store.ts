/** The one policy of backups that holds for the whole cluster. Absent: each replica goes by its configuration file. */

import { type BackupPolicyRow, BackupPolicyRowSchema } from '@quorate/core/backup/catalogue';
import { type BackupRules, BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { withCurrentRuleNamesIn, withLegacyRuleNames } from '@quorate/core/versions/legacy-names';
import type { Compare, EtcdClient, KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit } from '../../../platform/store/txn';

/** `row` null: it cannot be read. */
export type FoundBackupPolicy = { readonly modRevision: bigint; readonly row: BackupPolicyRow | null };

const KEY = keys.backupPolicy;
const codec = createCodec(
  BackupPolicyRowSchema,
  (row) => ({ ...row, rules: withLegacyRuleNames(row.rules) }),
  withCurrentRuleNamesIn('rules'),
);

/** With durations in milliseconds. */
export const rulesOf = ({ rules }: Pick<BackupPolicyRow, 'rules'>): BackupRules => BackupRulesSchema.parse(rules);

export const createBackupPolicyStore = (etcd: Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>) => ({
  /** Null: there is none. */
  find: async (signal: AbortSignal): Promise<FoundBackupPolicy | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(KEY, { signal }));
    return kv === null ? null : foundOf(kv);
  },
  /** `expected` 0: there must be none. `{ ok: false }`: somebody else was faster. */
  put: (row: BackupPolicyRow, expected: bigint, write: CommitOptions): Promise<CommitResult> =>
    commit(
      { etcd },
      { compares: [unchanged(expected)], then: [{ kind: 'put', key: KEY, value: codec.encode(row) }] },
      write,
    ),
  remove: (expected: bigint, write: CommitOptions): Promise<CommitResult> =>
    commit({ etcd }, { compares: [unchanged(expected)], then: [{ kind: 'delete', key: KEY }] }, write),
  /** As it is, then after every change. Throws as `watch` does: follow anew. */
  follow: async function* (signal: AbortSignal): AsyncGenerator<FoundBackupPolicy | null> {
    const first = await confirmedRead(etcd, () => etcd.range({ prefix: KEY, limit: 1 }, { signal }));
    yield first.kvs[0] === undefined ? null : foundOf(first.kvs[0]);
    for await (const { events } of etcd.watch({ prefix: KEY, fromRevision: first.revision + 1n, signal }))
      for (const { kind, kv } of events) yield kind === 'put' ? foundOf(kv) : null;
  },
});
export type BackupPolicyStore = ReturnType<typeof createBackupPolicyStore>;

const unchanged = (expected: bigint): Compare => ({ kind: 'mod-revision', key: KEY, equals: expected });

const foundOf = (kv: KeyValue): FoundBackupPolicy => {
  try {
    return { modRevision: kv.modRevision, row: codec.decode(kv).value };
  } catch (error) {
    if (error instanceof AppError) return { modRevision: kv.modRevision, row: null };
    throw error;
  }
};
