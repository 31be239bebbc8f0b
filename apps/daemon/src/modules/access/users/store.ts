import { createHash } from 'node:crypto';
import { RoleSchema } from '@quorate/core/access/role';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit } from '../../../platform/store/txn';
import { type SessionRow, sessionCodec } from '../sessions/store';

/** Who somebody is; what proves it lies in the credentials, so that a sign-in does not disturb whoever edits the user. Times in wall-clock milliseconds. */
export const UserRowSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  isDisabled: z.boolean(),
  /** "<issuer> <subject>" at the identity provider; null for a user with a password alone. */
  oidcSubject: z.string().nullable(),
  /** When a user with a password linked that subject; absent for somebody whom the provider brought here. */
  linkedAtMs: z.number().int().optional(),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
});
export type UserRow = z.infer<typeof UserRowSchema>;

const SecondFactorSchema = z.object({
  /** The shared secret, sealed with the cluster key. */
  sealed: z.string(),
  confirmedAtMs: z.number().int(),
  /** The last step of 30 s whose code was used: none up to it is good again. */
  lastStep: z.number().int(),
  /** SHA-256 of the recovery codes that are left, hex. */
  recovery: z.array(z.string()),
});

/** Nothing of it is secret. Bytes as base64url. */
const PasskeyRowSchema = z.object({
  credentialId: z.string(),
  /** COSE. */
  publicKey: z.string(),
  /** Of its last use; 0 for those that do not count. */
  counter: z.number().int(),
  rpId: z.string(),
  /** Of the page where it was made. */
  origin: z.string(),
  isVerifying: z.boolean(),
  name: z.string(),
  createdAtMs: z.number().int(),
  lastUsedAtMs: z.number().int().nullable(),
});
export type PasskeyRow = z.infer<typeof PasskeyRowSchema>;

export const CredentialsRowSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  /** scrypt in PHC form; null: no password. */
  password: z.string().nullable(),
  mustChangePassword: z.boolean(),
  /** Sessions carry the epoch they began in; a higher one ends all of them at once. */
  epoch: z.number().int(),
  lastSignInAtMs: z.number().int().nullable(),
  secondFactor: SecondFactorSchema.nullable(),
  /** A second factor that was begun and not confirmed yet. */
  pending: z.object({ sealed: z.string(), atMs: z.number().int() }).nullable(),
  /** Which reset gave the present password, so that a repeated request finds it done; null after any other change. */
  resetTag: z.string().nullable(),
  passkeys: z.array(PasskeyRowSchema).optional(),
});
export type CredentialsRow = z.infer<typeof CredentialsRowSchema>;

export const AdminsRowSchema = z.object({ v: z.literal(1), ids: z.array(z.string()).min(1) });
export type AdminsRow = z.infer<typeof AdminsRowSchema>;
const IdRowSchema = z.object({ v: z.literal(1), id: z.string() });

export const userCodec = createCodec(UserRowSchema);
export const credentialsCodec = createCodec(CredentialsRowSchema);
export const adminsCodec = createCodec(AdminsRowSchema);
/** Of the keys that lead to a user. */
export const idCodec = createCodec(IdRowSchema);

export type StoredUser = { readonly user: Stored<UserRow>; readonly credentials: Stored<CredentialsRow> };
/** The list of administrators as it was read (null: there is none yet) and as it shall be. */
export type AdminsChange = { readonly stored: Stored<AdminsRow> | null; readonly ids: readonly string[] };
/** A user as it was read, and as it shall be. */
export type UserChange = { readonly stored: Stored<UserRow>; readonly row: UserRow };

/** Users with their credentials. Each change is one transaction; the list of administrators changes with the user it is about. */
export const createUsersStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'get'>) => {
  const getAll = async (wanted: readonly string[], signal: AbortSignal): Promise<readonly (KeyValue | null)[]> => {
    const result = await confirmedRead(etcd, () =>
      etcd.txn({ compares: [], then: wanted.map((key) => ({ kind: 'get', key })) }, { signal }),
    );
    return result.gets;
  };
  const get = async (id: string, signal: AbortSignal): Promise<StoredUser | null> => {
    const [user, credentials] = await getAll([keys.user(id), keys.credentials(id)], signal);
    return user && credentials
      ? { user: userCodec.decode(user), credentials: credentialsCodec.decode(credentials) }
      : null;
  };
  const byPointer = async (key: string, signal: AbortSignal): Promise<StoredUser | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(key, { signal }));
    // Also without a pointer the user is asked for: an unknown name takes as long as a known one.
    return get(kv ? idCodec.decode(kv).value.id : 'none', signal);
  };
  return {
    get,
    byName: (name: string, signal: AbortSignal) => byPointer(keys.userName(name), signal),
    byOidcSubject: (subject: string, signal: AbortSignal) => byPointer(oidcKey(subject), signal),
    admins: async (signal: AbortSignal): Promise<Stored<AdminsRow> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.admins, { signal }));
      return kv ? adminsCodec.decode(kv) : null;
    },
    /** `setup`: the set-up secret that this consumes, as it was read. */
    create: (
      made: {
        user: UserRow;
        credentials: CredentialsRow;
        admins?: AdminsChange;
        setup?: { modRevision: bigint } | null;
      },
      write: CommitOptions,
    ): Promise<CommitResult> => {
      const { user, credentials } = made;
      const pointers = pointersOf(user);
      const admins = changeAdmins(made.admins);
      const setup =
        made.setup === undefined
          ? null
          : { compare: modRevision(keys.setup, made.setup?.modRevision ?? 0n), op: remove(keys.setup) };
      return commit(
        { etcd },
        {
          compares: [
            ...[keys.user(user.id), ...pointers].map(absent),
            ...admins.compares,
            ...(setup ? [setup.compare] : []),
          ],
          then: [
            put(keys.user(user.id), userCodec.encode(user)),
            put(keys.credentials(user.id), credentialsCodec.encode(credentials)),
            ...pointers.map((key) => put(key, idCodec.encode({ v: 1, id: user.id }))),
            ...admins.then,
            ...(setup ? [setup.op] : []),
          ],
        },
        write,
      );
    },
    save: (
      stored: Stored<UserRow>,
      change: { user: UserRow; admins?: AdminsChange },
      write: CommitOptions,
    ): Promise<CommitResult> => {
      const key = keys.user(change.user.id);
      const admins = changeAdmins(change.admins);
      return commit(
        { etcd },
        {
          compares: [modRevision(key, stored.modRevision), ...admins.compares],
          then: [put(key, userCodec.encode(change.user)), ...admins.then],
        },
        write,
      );
    },
    /**
     * `session`: begins or goes on in the same moment; `expected` is the revision that it was read at, absent for a new one. `user`: who somebody is
     * at the identity provider changes with it; fails also when that subject leads to a user already.
     */
    saveCredentials: (
      stored: Stored<CredentialsRow>,
      change: {
        credentials: CredentialsRow;
        session?: { row: SessionRow; lease: bigint; expected?: bigint };
        user?: UserChange;
      },
      write: CommitOptions,
    ): Promise<CommitResult> => {
      const key = keys.credentials(change.credentials.id);
      const session = change.session
        ? [put(keys.session(change.session.row.id), sessionCodec.encode(change.session.row), change.session.lease)]
        : [];
      const user = changeUser(change.user);
      return commit(
        { etcd },
        {
          compares: [
            modRevision(key, stored.modRevision),
            ...(change.session
              ? [modRevision(keys.session(change.session.row.id), change.session.expected ?? 0n)]
              : []),
            ...user.compares,
          ],
          then: [put(key, credentialsCodec.encode(change.credentials)), ...session, ...user.then],
        },
        write,
      );
    },
    remove: (
      stored: Stored<UserRow>,
      change: { admins?: AdminsChange },
      write: CommitOptions,
    ): Promise<CommitResult> => {
      const { id } = stored.value;
      const admins = changeAdmins(change.admins);
      const gone = [keys.user(id), keys.credentials(id), ...pointersOf(stored.value)];
      return commit(
        { etcd },
        {
          compares: [modRevision(keys.user(id), stored.modRevision), ...admins.compares],
          then: [...gone.map(remove), ...admins.then],
        },
        write,
      );
    },
  };
};
export type UsersStore = ReturnType<typeof createUsersStore>;

/** The keys that lead to a user and that nobody else may have. */
export const pointersOf = ({ userName, oidcSubject }: UserRow): string[] => [
  keys.userName(userName),
  ...(oidcSubject === null ? [] : [oidcKey(oidcSubject)]),
];

/** A subject may be any text of any length. */
const oidcKey = (subject: string): string => keys.oidcSubject(createHash('sha256').update(subject).digest('hex'));

const changeAdmins = (change: AdminsChange | undefined): { compares: Compare[]; then: Op[] } => {
  if (!change) return { compares: [], then: [] };
  if (change.ids.length === 0)
    throw new AppError('INTERNAL', {
      message: 'refusing a change that would leave the cluster without an administrator',
    });
  return {
    compares: [modRevision(keys.admins, change.stored?.modRevision ?? 0n)],
    then: [put(keys.admins, adminsCodec.encode({ ...change.stored?.value, v: 1, ids: [...change.ids] }))],
  };
};

/** With the keys that lead to the user: new ones must lead to nobody yet. */
const changeUser = (change: UserChange | undefined): { compares: Compare[]; then: Op[] } => {
  if (!change) return { compares: [], then: [] };
  const { stored, row } = change;
  const before = pointersOf(stored.value);
  const after = pointersOf(row);
  const made = after.filter((key) => !before.includes(key));
  const gone = before.filter((key) => !after.includes(key));
  return {
    compares: [modRevision(keys.user(row.id), stored.modRevision), ...made.map(absent)],
    then: [
      put(keys.user(row.id), userCodec.encode(row)),
      ...made.map((key) => put(key, idCodec.encode({ v: 1, id: row.id }))),
      ...gone.map(remove),
    ],
  };
};

const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
/** 0: the key does not exist. */
const modRevision = (key: string, equals: bigint): Compare => ({ kind: 'mod-revision', key, equals });
const put = (key: string, value: Uint8Array, lease?: bigint): Op => ({
  kind: 'put',
  key,
  value,
  ...(lease ? { lease } : {}),
});
const remove = (key: string): Op => ({ kind: 'delete', key });
