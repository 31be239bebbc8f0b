/**
 * In-memory versions of the access stores, for tests that need sign-in but no etcd. They simulate revision conflicts
 * and watches.
 */
import { createFeed } from '@quorate/kit/feed';
import type { Stored } from '../../../platform/store/records';
import type { CommitResult } from '../../../platform/store/txn';
import type { AccessRecord, AccessRecords } from '../authentication/access-records';
import type { AddressCountRecord } from '../definitions/throttle';
import type { AdminsChange, UserRecord, UsersStore } from '../definitions/user';
import type { AccessStores } from '../stores';

type Kind = AccessRecord['kind'];
type RecordOfKind<K extends Kind> = NonNullable<Extract<AccessRecord, { kind: K }>['stored']>['value'];
type Change = {
  readonly [K in Kind]: { readonly kind: K; readonly id: string; readonly value: RecordOfKind<K> | null };
}[Kind];
type ReadRecord = { readonly modRevision: bigint } | null;

const CONFLICT: CommitResult = { ok: false, reads: [] };

/** Creates empty in-memory stores. `seedUser` adds a user record without credentials. */
export const createMemoryAccessStores = (): AccessStores & { readonly seedUser: (user: UserRecord) => void } => {
  const table = createTable();
  const addresses = new Map<string, Stored<AddressCountRecord>>();
  const usedBy = new Map<string, string>();
  let setup: Awaited<ReturnType<AccessStores['setup']['get']>> = null;
  const replace = <K extends 'session' | 'api-token' | 'group'>(
    kind: K,
    read: ReadRecord,
    value: RecordOfKind<K>,
  ): CommitResult =>
    table.isUnchanged(kind, value.id, read) ? table.write({ kind, id: value.id, value } as Change) : CONFLICT;
  const { create, ...users } = createMemoryUsersStore(table);
  return {
    seedUser: (user) => void table.write({ kind: 'user', id: user.id, value: user }),
    records: table.records,
    users: {
      ...users,
      create: async (input, options) => {
        const result = await create(input, options);
        if (result.ok && input.setup !== undefined) setup = null;
        return result;
      },
    },
    sessions: {
      get: async (id) => table.find('session', id),
      grantLease: async () => 0n,
      replace: async (read, row) => replace('session', read, row),
      remove: async (ids) => {
        const removed = ids.filter((id) => table.find('session', id) !== null);
        table.write(...removed.map((id) => ({ kind: 'session' as const, id, value: null })));
        return { removed, revision: table.revision() };
      },
      markUsed: async ({ id, by }) => {
        if (!usedBy.has(id)) usedBy.set(id, by);
        return usedBy.get(id) === by;
      },
    },
    apiTokens: {
      get: async (id) => table.find('api-token', id),
      create: async (row) => replace('api-token', null, row),
      replace: async (read, row) => replace('api-token', read, row),
      revoke: async (read, row) => replace('api-token', read, row),
    },
    projectMembers: {
      getGroup: async (id) => table.find('group', id),
      saveGroup: async (read, row) => replace('group', read, row),
      hasProject: async () => true,
    },
    setup: {
      get: async () => setup,
      create: async (row) => {
        if (setup !== null) return false;
        setup = table.stored(row);
        return true;
      },
    },
    throttle: {
      read: async ({ accountId, addressId }) => ({
        account: accountId === null ? null : table.find('pause', accountId),
        address: addresses.get(addressId) ?? null,
      }),
      write: async ({ accountId, addressId }, { account, address }) => {
        if (address === null) addresses.delete(addressId);
        else addresses.set(addressId, table.stored(address));
        if (accountId !== null) table.write({ kind: 'pause', id: accountId, value: account });
        return true;
      },
      clear: async (accountIds) =>
        void table.write(...accountIds.map((id) => ({ kind: 'pause' as const, id, value: null }))),
    },
  };
};

type Table = {
  readonly revision: () => bigint;
  readonly records: AccessRecords;
  readonly find: <K extends Kind>(kind: K, id: string) => Stored<RecordOfKind<K>> | null;
  /** Returns true if the record has not changed since it was read. A `read` of null means that it did not exist. */
  readonly isUnchanged: (kind: Kind, id: string, read: ReadRecord) => boolean;
  /** Wraps a value with the revision that the next write will have. */
  readonly stored: <T>(value: T) => Stored<T>;
  /** Applies all changes at one new revision. */
  readonly write: (...changes: readonly Change[]) => CommitResult;
};

const createTable = (): Table => {
  const latest = createFeed(1n);
  /** Deleted records stay in the map with a null value, so that watchers see the deletion. */
  const entries = new Map<string, { readonly record: AccessRecord; readonly revision: bigint }>();
  const find: Table['find'] = (kind, id) =>
    (entries.get(`${kind}/${id}`)?.record.stored ?? null) as Stored<RecordOfKind<typeof kind>> | null;
  const stored: Table['stored'] = (value) => ({
    value,
    modRevision: latest.get() + 1n,
    createRevision: latest.get() + 1n,
    lease: 0n,
  });
  const changesSince = (revision: bigint) =>
    [...entries.values()].filter((row) => row.revision >= revision).map(({ record }) => record);
  return {
    revision: latest.get,
    find,
    stored,
    isUnchanged: (kind, id, read) => (find(kind, id)?.modRevision ?? 0n) === (read?.modRevision ?? 0n),
    write: (...changes) => {
      const revision = latest.get() + 1n;
      for (const { kind, id, value } of changes)
        entries.set(`${kind}/${id}`, {
          record: { kind, id, stored: value === null ? null : stored(value) } as AccessRecord,
          revision,
        });
      latest.set(revision);
      return { ok: true, revision };
    },
    records: {
      read: async () => changesSince(0n),
      readAll: async () => ({ revision: latest.get(), records: changesSince(0n), unreadable: [] }),
      watch: async function* (fromRevision, signal) {
        let from = fromRevision;
        for await (const revision of latest.watch(signal)) {
          if (revision >= from) yield { revision, records: changesSince(from), unreadable: [] };
          from = revision + 1n;
        }
      },
    },
  };
};

const createMemoryUsersStore = (table: Table): UsersStore => {
  const get = async (id: string) => {
    const user = table.find('user', id);
    const credentials = table.find('credentials', id);
    return user && credentials ? { user, credentials } : null;
  };
  const findUserId = async (matches: (row: UserRecord) => boolean): Promise<string> => {
    const { records } = await table.records.readAll(new AbortController().signal);
    return (
      records.find((record) => record.kind === 'user' && record.stored !== null && matches(record.stored.value))?.id ??
      ''
    );
  };
  const toAdminsChanges = (change: AdminsChange | undefined): readonly Change[] =>
    change ? [{ kind: 'admins', id: '', value: { v: 1, ids: [...change.ids] } }] : [];
  const areAdminsUnchanged = (change: AdminsChange | undefined): boolean =>
    !change || table.isUnchanged('admins', '', change.stored);
  return {
    get,
    byName: async (name) => get(await findUserId(({ userName }) => userName === name)),
    byOidcSubject: async (subject) => get(await findUserId(({ oidcSubject }) => oidcSubject === subject)),
    admins: async () => table.find('admins', ''),
    create: async ({ user, credentials, admins }) => {
      if ((await findUserId(({ userName }) => userName === user.userName)) !== '' || !areAdminsUnchanged(admins))
        return CONFLICT;
      return table.write(
        { kind: 'user', id: user.id, value: user },
        { kind: 'credentials', id: user.id, value: credentials },
        ...toAdminsChanges(admins),
      );
    },
    save: async (read, { user, admins }) =>
      table.isUnchanged('user', user.id, read) && areAdminsUnchanged(admins)
        ? table.write({ kind: 'user', id: user.id, value: user }, ...toAdminsChanges(admins))
        : CONFLICT,
    saveCredentials: async (read, { credentials, session, user }) =>
      table.isUnchanged('credentials', credentials.id, read)
        ? table.write(
            { kind: 'credentials', id: credentials.id, value: credentials },
            ...(session ? [{ kind: 'session' as const, id: session.record.id, value: session.record }] : []),
            ...(user ? [{ kind: 'user' as const, id: user.record.id, value: user.record }] : []),
          )
        : CONFLICT,
    remove: async (read, { admins }) => {
      const { id } = read.value;
      if (!table.isUnchanged('user', id, read) || !areAdminsUnchanged(admins)) return CONFLICT;
      return table.write(
        { kind: 'user', id, value: null },
        { kind: 'credentials', id, value: null },
        ...toAdminsChanges(admins),
      );
    },
  };
};
