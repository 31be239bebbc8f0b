import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import type { Stored } from '../../../platform/store/records';
import { type ApiTokenRow, apiTokenCodec } from '../api-tokens/store';
import { type SessionRow, sessionCodec } from '../sessions/store';
import { type AccountPauseRow, accountPauseCodec } from '../sessions/throttle-store';
import {
  type AdminsRow,
  adminsCodec,
  type CredentialsRow,
  credentialsCodec,
  type UserRow,
  userCodec,
} from '../users/store';

/** What a replica follows of the records of access; `id` is the last part of the key. */
export type AccessRecord =
  | { readonly kind: 'user'; readonly id: string; readonly stored: Stored<UserRow> | null }
  | { readonly kind: 'credentials'; readonly id: string; readonly stored: Stored<CredentialsRow> | null }
  | { readonly kind: 'session'; readonly id: string; readonly stored: Stored<SessionRow> | null }
  | { readonly kind: 'api-token'; readonly id: string; readonly stored: Stored<ApiTokenRow> | null }
  | { readonly kind: 'pause'; readonly id: string; readonly stored: Stored<AccountPauseRow> | null }
  | { readonly kind: 'admins'; readonly id: ''; readonly stored: Stored<AdminsRow> | null };

export type AccessChanges = {
  readonly revision: bigint;
  readonly records: readonly AccessRecord[];
  readonly unreadable: readonly string[];
};

/** Records of some hundred bytes. etcd counts all that are left for each page. */
const PAGE = 4_000;

/** Everything below the prefix of access: as a whole, and what changes from then on. */
export const createAccessRecords = (etcd: Pick<EtcdClient, 'range' | 'watch'>) => ({
  /** All records of one moment, as this member has them: needs no quorum, works on a learner. */
  readAll: async (signal: AbortSignal): Promise<AccessChanges> => {
    const kvs: KeyValue[] = [];
    let revision = 0n;
    for (let from: string | null = keys.access; from !== null; ) {
      const page = await etcd.range(
        { prefix: keys.access, limit: PAGE, from, serializable: true, ...(revision === 0n ? {} : { revision }) },
        { signal },
      );
      if (revision === 0n) revision = page.revision;
      kvs.push(...page.kvs);
      const last = page.kvs.at(-1);
      // "\0" makes the smallest key behind the last one.
      from = page.more && last ? `${last.key}\0` : null;
    }
    return { revision, ...decodeAll(kvs.map((kv) => ({ kind: 'put', kv }))) };
  },
  /** Batches from `fromRevision` on, gap-free. Throws as `EtcdClient.watch` does; LEARNER_READ_ONLY on a learner. */
  watch: async function* (fromRevision: bigint, signal: AbortSignal): AsyncGenerator<AccessChanges, void, void> {
    for await (const { events } of etcd.watch({ prefix: keys.access, fromRevision, signal }))
      yield { revision: events.at(-1)?.kv.modRevision ?? 0n, ...decodeAll(events) };
  },
});
export type AccessRecords = ReturnType<typeof createAccessRecords>;

type Change = { readonly kind: 'put' | 'delete'; readonly kv: KeyValue };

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

/** Null for keys that nobody follows. Throws RECORD_UNREADABLE. */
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
    case keys.accountPause(id):
      return { kind: 'pause', id, stored: isPut ? accountPauseCodec.decode(kv) : null };
    default:
      return null;
  }
};
