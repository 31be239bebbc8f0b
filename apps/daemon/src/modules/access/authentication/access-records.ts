// Reads, watches and decodes the etcd records from which the in-memory access view is built.

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import { keys } from '../../../platform/store/keys';
import type { Stored } from '../../../platform/store/records';
import { commitUnwitnessed } from '../../../platform/store/txn';
import { type ApiTokenRecord, apiTokenCodec } from '../definitions/api-token';
import { type GroupRecord, groupCodec } from '../definitions/group';
import { type SessionRecord, sessionCodec } from '../definitions/session';
import { type AccountLockoutRecord, accountLockoutCodec } from '../definitions/throttle';
import {
  type AdminsRecord,
  adminsCodec,
  type CredentialsRecord,
  credentialsCodec,
  type UserRecord,
  userCodec,
} from '../definitions/user';

/**
 * A record that the view tracks. `id` is the last segment of the key, and `stored` is null if the record was deleted. A
 * `pause` record holds the failed sign-in count and the lockout of an account.
 */
export type AccessRecord =
  | { readonly kind: 'user'; readonly id: string; readonly stored: Stored<UserRecord> | null }
  | { readonly kind: 'credentials'; readonly id: string; readonly stored: Stored<CredentialsRecord> | null }
  | { readonly kind: 'session'; readonly id: string; readonly stored: Stored<SessionRecord> | null }
  | { readonly kind: 'api-token'; readonly id: string; readonly stored: Stored<ApiTokenRecord> | null }
  | { readonly kind: 'group'; readonly id: string; readonly stored: Stored<GroupRecord> | null }
  | { readonly kind: 'pause'; readonly id: string; readonly stored: Stored<AccountLockoutRecord> | null }
  | { readonly kind: 'admins'; readonly id: ''; readonly stored: Stored<AdminsRecord> | null };

/** A batch of records up to `revision`. `unreadable` lists the keys whose values could not be decoded. */
export type AccessChanges = {
  readonly revision: bigint;
  readonly records: readonly AccessRecord[];
  readonly unreadable: readonly string[];
};

/**
 * The number of records per range request. Records have only a few hundred bytes, and etcd counts all remaining keys
 * for every page, so large pages are cheaper.
 */
const PAGE_SIZE = 4_000;

/** Creates the reader for all records under the access key prefix. */
export const createAccessRecords = (etcd: Pick<EtcdClient, 'range' | 'watch' | 'txn' | 'status' | 'get'>) => ({
  /**
   * Reads the records that exist under the given keys, with a linearizable read. The read precedes a write, so it waits
   * for a leader as long as `commit` does, and throws the same errors with the outcome `not-applied`. `compares` hold
   * while these keys are unchanged.
   */
  read: async (recordKeys: readonly string[]) => {
    const found: Change[] = [];
    for (let start = 0; start < recordKeys.length; start += MAX_TXN_OPS) {
      const then = recordKeys.slice(start, start + MAX_TXN_OPS).map((key): Op => ({ kind: 'get', key }));
      const result = await commitUnwitnessed({ etcd }, { compares: [], then, reads: [] }).catch(rethrowAsNotApplied);
      for (const kv of (result.ok && result.gets) || []) if (kv !== null) found.push({ kind: 'put', kv });
    }
    const revisions = new Map(found.map(({ kv }) => [kv.key, kv.modRevision]));
    const compares = recordKeys.map((key) => ({
      kind: 'mod-revision' as const,
      key,
      equals: revisions.get(key) ?? 0n,
    }));
    return { records: decodeAll(found).records, compares };
  },
  /** Reads all records at one revision. The read is serializable, so it needs no quorum and works on a learner. */
  readAll: async (signal: AbortSignal): Promise<AccessChanges> => {
    const kvs: KeyValue[] = [];
    let revision = 0n;
    for (let from: string | null = keys.access; from !== null;) {
      const page = await etcd.range(
        { prefix: keys.access, limit: PAGE_SIZE, from, serializable: true, ...(revision === 0n ? {} : { revision }) },
        { signal },
      );
      if (revision === 0n) revision = page.revision;
      kvs.push(...page.kvs);
      const last = page.kvs.at(-1);
      // Appending "\0" yields the smallest key after the last one.
      from = page.more && last ? `${last.key}\0` : null;
    }
    return { revision, ...decodeAll(kvs.map((kv) => ({ kind: 'put', kv }))) };
  },
  /**
   * Yields all changes from `fromRevision` on, without gaps.
   *
   * @throws AppError `LEARNER_READ_ONLY` on a learner, and the other errors of `EtcdClient.watch`.
   */
  watch: async function* (fromRevision: bigint, signal: AbortSignal): AsyncGenerator<AccessChanges, void, void> {
    for await (const { events } of etcd.watch({ prefix: keys.access, fromRevision, signal }))
      yield { revision: events.at(-1)?.kv.modRevision ?? 0n, ...decodeAll(events) };
  },
});
export type AccessRecords = ReturnType<typeof createAccessRecords>;

type Change = { readonly kind: 'put' | 'delete'; readonly kv: KeyValue };

/** The messages of an unconfirmed transaction would claim that a change may have been applied. */
const rethrowAsNotApplied = (thrown: unknown): never => {
  const cause = toAppError(thrown);
  const reason = cause.code === 'TIMEOUT' ? 'etcd did not respond in time' : cause.message;
  const data = { ...cause.data, outcome: 'not-applied' };
  throw new AppError(cause.code, { message: `the change was not started: ${reason}`, cause, data });
};

const decodeAll = (changes: readonly Change[]): Pick<AccessChanges, 'records' | 'unreadable'> => {
  const records: AccessRecord[] = [];
  const unreadable: string[] = [];
  for (const change of changes) {
    try {
      const record = decode(change);
      if (record !== null) records.push(record);
    } catch {
      unreadable.push(change.kv.key);
    }
  }
  return { records, unreadable };
};

/**
 * Decodes a change, or returns null for a key that the view does not track.
 *
 * @throws AppError `RECORD_UNREADABLE` if the value cannot be decoded.
 */
const decode = ({ kind, kv }: Change): AccessRecord | null => {
  const isPut = kind === 'put';
  const id = kv.key.slice(kv.key.lastIndexOf('/') + 1);
  switch (kv.key) {
    case keys.admins:
      return { kind: 'admins', id: '', stored: isPut ? adminsCodec.decode(kv) : null };
    case keys.user(id):
      return { kind: 'user', id, stored: isPut ? userCodec.decode(kv) : null };
    case keys.credentials(id):
      return { kind: 'credentials', id, stored: isPut ? credentialsCodec.decode(kv) : null };
    case keys.session(id):
      return { kind: 'session', id, stored: isPut ? sessionCodec.decode(kv) : null };
    case keys.apiToken(id):
      return { kind: 'api-token', id, stored: isPut ? apiTokenCodec.decode(kv) : null };
    case keys.group(id):
      return { kind: 'group', id, stored: isPut ? groupCodec.decode(kv) : null };
    case keys.accountLockout(id):
      return { kind: 'pause', id, stored: isPut ? accountLockoutCodec.decode(kv) : null };
    default:
      return null;
  }
};
