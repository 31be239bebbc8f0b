/** The stores of the access room in memory, for tests with people who sign in and no etcd: the same conflicts, the same changes to follow. */
import { createFeed } from '@quorate/kit/feed';
import type { Stored } from '../../../platform/store/records';
import type { CommitResult } from '../../../platform/store/txn';
import type { AccessRecord, AccessRecords } from '../authentication/access-records';
import type { AddressCountRow } from '../sessions/throttle-store';
import type { AccessStores } from '../stores';
import type { AdminsChange, UserRow, UsersStore } from '../users/store';

type Kind = AccessRecord['kind'];
type RowOf<K extends Kind> = NonNullable<Extract<AccessRecord, { kind: K }>['stored']>['value'];
type Change = {
  readonly [K in Kind]: { readonly kind: K; readonly id: string; readonly value: RowOf<K> | null };
}[Kind];
type Read = { readonly modRevision: bigint } | null;

const STALE: CommitResult = { ok: false, reads: [] };

export const createMemoryAccessStores = (): AccessStores & { readonly seedUser: (user: UserRow) => void } => {
  const table = createTable();
  const addresses = new Map<string, Stored<AddressCountRow>>();
  const spent = new Map<string, string>();
  let setup: Awaited<ReturnType<AccessStores['setup']['get']>> = null;
  const replace = <K extends 'session' | 'api-token'>(kind: K, read: Read, value: RowOf<K>): CommitResult =>
    table.isPresent(kind, value.id, read) ? table.write({ kind, id: value.id, value } as Change) : STALE;
  const { create, ...users } = createUsers(table);
  return {
    seedUser: (user) => void table.write({ kind: 'user', id: user.id, value: user }),
    records: table.records,
    users: {
      ...users,
      create: async (made, write) => {
        const result = await create(made, write);
        if (result.ok && made.setup !== undefined) setup = null;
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
      spend: async ({ id, by }) => {
        if (!spent.has(id)) spent.set(id, by);
        return spent.get(id) === by;
      },
    },
    apiTokens: {
      get: async (id) => table.find('api-token', id),
      create: async (row) => replace('api-token', null, row),
      replace: async (read, row) => replace('api-token', read, row),
      revoke: async (read, row) => replace('api-token', read, row),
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
  readonly find: <K extends Kind>(kind: K, id: string) => Stored<RowOf<K>> | null;
  /** Whether it is still as it was read; null: absent. */
  readonly isPresent: (kind: Kind, id: string, read: Read) => boolean;
  /** A value as the next write leaves it. */
  readonly stored: <T>(value: T) => Stored<T>;
  /** All at one revision. */
  readonly write: (...changes: readonly Change[]) => CommitResult;
};

const createTable = (): Table => {
  const latest = createFeed(1n);
  /** What is gone stays as null, for those who follow. */
  const rows = new Map<string, { readonly record: AccessRecord; readonly revision: bigint }>();
  const find: Table['find'] = (kind, id) =>
    (rows.get(`${kind}/${id}`)?.record.stored ?? null) as Stored<RowOf<typeof kind>> | null;
  const stored: Table['stored'] = (value) => ({
    value,
    modRevision: latest.get() + 1n,
    createRevision: latest.get() + 1n,
    lease: 0n,
  });
  const since = (revision: bigint) =>
    [...rows.values()].filter((row) => row.revision >= revision).map(({ record }) => record);
  return {
    revision: latest.get,
    find,
    stored,
    isPresent: (kind, id, read) => (find(kind, id)?.modRevision ?? 0n) === (read?.modRevision ?? 0n),
    write: (...changes) => {
      const revision = latest.get() + 1n;
      for (const { kind, id, value } of changes)
        rows.set(`${kind}/${id}`, {
          record: { kind, id, stored: value === null ? null : stored(value) } as AccessRecord,
          revision,
        });
      latest.set(revision);
      return { ok: true, revision };
    },
    records: {
      readAll: async () => ({ revision: latest.get(), records: since(0n), unreadable: [] }),
      watch: async function* (fromRevision, signal) {
        let from = fromRevision;
        for await (const revision of latest.watch(signal)) {
          if (revision >= from) yield { revision, records: since(from), unreadable: [] };
          from = revision + 1n;
        }
      },
    },
  };
};

const createUsers = (table: Table): UsersStore => {
  const get = async (id: string) => {
    const user = table.find('user', id);
    const credentials = table.find('credentials', id);
    return user && credentials ? { user, credentials } : null;
  };
  const idWhere = async (matches: (row: UserRow) => boolean): Promise<string> => {
    const { records } = await table.records.readAll(new AbortController().signal);
    return (
      records.find((record) => record.kind === 'user' && record.stored !== null && matches(record.stored.value))?.id ??
      ''
    );
  };
  const adminsOf = (change: AdminsChange | undefined): readonly Change[] =>
    change ? [{ kind: 'admins', id: '', value: { v: 1, ids: [...change.ids] } }] : [];
  const areAdminsPresent = (change: AdminsChange | undefined): boolean =>
    !change || table.isPresent('admins', '', change.stored);
  return {
    get,
    byName: async (name) => get(await idWhere(({ userName }) => userName === name)),
    byOidcSubject: async (subject) => get(await idWhere(({ oidcSubject }) => oidcSubject === subject)),
    admins: async () => table.find('admins', ''),
    create: async ({ user, credentials, admins }) => {
      if ((await idWhere(({ userName }) => userName === user.userName)) !== '' || !areAdminsPresent(admins))
        return STALE;
      return table.write(
        { kind: 'user', id: user.id, value: user },
        { kind: 'credentials', id: user.id, value: credentials },
        ...adminsOf(admins),
      );
    },
    save: async (read, { user, admins }) =>
      table.isPresent('user', user.id, read) && areAdminsPresent(admins)
        ? table.write({ kind: 'user', id: user.id, value: user }, ...adminsOf(admins))
        : STALE,
    saveCredentials: async (read, { credentials, session, user }) =>
      table.isPresent('credentials', credentials.id, read)
        ? table.write(
            { kind: 'credentials', id: credentials.id, value: credentials },
            ...(session ? [{ kind: 'session' as const, id: session.row.id, value: session.row }] : []),
            ...(user ? [{ kind: 'user' as const, id: user.row.id, value: user.row }] : []),
          )
        : STALE,
    remove: async (read, { admins }) => {
      const { id } = read.value;
      if (!table.isPresent('user', id, read) || !areAdminsPresent(admins)) return STALE;
      return table.write(
        { kind: 'user', id, value: null },
        { kind: 'credentials', id, value: null },
        ...adminsOf(admins),
      );
    },
  };
};
