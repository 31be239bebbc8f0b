// The etcd records of users: the user, the credentials, the index keys for the username and the OIDC subject, and the
// list of administrators.

import { createHash } from 'node:crypto';
import { ProjectRolesSchema, RoleSchema } from '@quorate/core/access/role';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysForKind } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit } from '../../../platform/store/txn';
import { keyToPath } from '../../../platform/store/walk-records';
import { type SessionRecord, sessionCodec } from './session';

/**
 * A stored user. Credentials are a separate record, so that a sign-in does not conflict with an edit of the user. Times
 * are in Unix milliseconds.
 */
// @stored etcd/access/users
export const UserRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  projectRoles: ProjectRolesSchema.optional(),
  /** The OIDC groups of the last sign-in that had a project role at that time. */
  groups: z.array(z.string()).optional(),
  isDisabled: z.boolean(),
  /** The OIDC identity as "<issuer> <subject>", or null if the user has none. */
  oidcSubject: z.string().nullable(),
  /**
   * The time at which an existing user linked the OIDC identity. Absent for a user who was created by an OIDC sign-in.
   */
  linkedAtMs: z.number().int().optional(),
  /** The time at which the deleted user was restored from a backup. The user's earlier API tokens stay invalid. */
  restoredAtMs: z.number().int().optional(),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
});
export type UserRecord = z.infer<typeof UserRecordSchema>;

const TwoFactorRecordSchema = z.object({
  /** The TOTP secret, encrypted with the cluster key. */
  ciphertext: z.string(),
  confirmedAtMs: z.number().int(),
  /** The last 30-second time step whose code was used. Codes up to this step are rejected. */
  lastStep: z.number().int(),
  /** The hex SHA-256 digests of the unused recovery codes. */
  recovery: z.array(z.string()),
});

/** A registered passkey. It contains no secrets. Binary values are base64url. */
const PasskeyRecordSchema = z.object({
  credentialId: z.string(),
  /** The public key in COSE format. */
  publicKey: z.string(),
  /** The signature counter at the last use, or 0 if the authenticator has no counter. */
  counter: z.number().int(),
  rpId: z.string(),
  /** The origin of the page on which the passkey was registered. */
  origin: z.string(),
  /** Whether the authenticator verified the user with a PIN or biometrics at registration. */
  isVerifying: z.boolean(),
  name: z.string(),
  createdAtMs: z.number().int(),
  lastUsedAtMs: z.number().int().nullable(),
});
export type PasskeyRecord = z.infer<typeof PasskeyRecordSchema>;

/** The stored credentials of a user: the password hash, the 2FA state and the passkeys. */
// @stored etcd/access/credentials
export const CredentialsRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  /** The scrypt hash as a PHC string, or null if the user has no password. */
  password: z.string().nullable(),
  mustChangePassword: z.boolean(),
  /** A session is valid only while it has this epoch, so incrementing the epoch revokes all sessions. */
  epoch: z.number().int(),
  lastSignInAtMs: z.number().int().nullable(),
  twoFactor: TwoFactorRecordSchema.nullable(),
  /** An encrypted TOTP secret that the user has not confirmed yet. */
  pending: z.object({ ciphertext: z.string(), atMs: z.number().int() }).nullable(),
  /**
   * Identifies the reset request that set the current password, so that a retry is recognized. Null if the password was
   * set in another way.
   */
  resetTag: z.string().nullable(),
  passkeys: z.array(PasskeyRecordSchema).optional(),
});
export type CredentialsRecord = z.infer<typeof CredentialsRecordSchema>;

/** The IDs of all enabled administrators. The list is never empty. */
// @stored etcd/access/admins
export const AdminsRecordSchema = z.object({ v: z.literal(1), ids: z.array(z.string()).min(1) });
export type AdminsRecord = z.infer<typeof AdminsRecordSchema>;
// @stored etcd/access/user-names etcd/access/oidc-subjects
export const IndexRecordSchema = z.object({ v: z.literal(1), id: z.string() });

export const userCodec = createCodec(UserRecordSchema);
export const credentialsCodec = createCodec(CredentialsRecordSchema);
export const adminsCodec = createCodec(AdminsRecordSchema);
/** The codec of the index keys, which map a username or an OIDC subject to a user ID. */
export const idCodec = createCodec(IndexRecordSchema);

export type StoredUser = { readonly user: Stored<UserRecord>; readonly credentials: Stored<CredentialsRecord> };
/** An update to the list of administrators: the record that was read (null if none exists) and the new IDs. */
export type AdminsChange = { readonly stored: Stored<AdminsRecord> | null; readonly ids: readonly string[] };
/** An update to a user: the record that was read (`stored`) and its new value (`record`). */
export type UserChange = { readonly stored: Stored<UserRecord>; readonly record: UserRecord };

/**
 * Creates the store for users and their credentials. Each change is one transaction, which includes any related change
 * to the list of administrators.
 */
export const createUsersStore = (etcd: UsersEtcd) => ({ ...createUserReads(etcd), ...createUserWrites(etcd) });

type UsersEtcd = RecordsEtcd & Pick<EtcdClient, 'get'>;

const createUserReads = (etcd: UsersEtcd) => {
  const getAll = async (keysToRead: readonly string[], signal: AbortSignal): Promise<readonly (KeyValue | null)[]> => {
    const result = await confirmedRead(etcd, () =>
      etcd.txn({ compares: [], then: keysToRead.map((key) => ({ kind: 'get', key })) }, { signal }),
    );
    return result.gets;
  };
  const get = async (id: string, signal: AbortSignal): Promise<StoredUser | null> => {
    const [user, credentials] = await getAll([keys.user(id), keys.credentials(id)], signal);
    return user && credentials
      ? { user: userCodec.decode(user), credentials: credentialsCodec.decode(credentials) }
      : null;
  };
  const getByIndexKey = async (key: string, signal: AbortSignal): Promise<StoredUser | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(key, { signal }));
    // Read the user even if the index key is missing, so that an unknown name takes as long as a known one.
    return get(kv ? idCodec.decode(kv).value.id : 'none', signal);
  };
  return {
    get,
    byName: (name: string, signal: AbortSignal) => getByIndexKey(keys.userName(name), signal),
    byOidcSubject: (subject: string, signal: AbortSignal) => getByIndexKey(oidcKey(subject), signal),
    admins: async (signal: AbortSignal): Promise<Stored<AdminsRecord> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.admins, { signal }));
      return kv ? adminsCodec.decode(kv) : null;
    },
  };
};

const createUserWrites = (etcd: UsersEtcd) => {
  return {
    /**
     * Creates a user, unless the ID, the username or the OIDC subject is taken. `setup` is the setup secret's record as
     * it was read, which the transaction deletes.
     */
    create: (
      input: {
        user: UserRecord;
        credentials: CredentialsRecord;
        admins?: AdminsChange;
        setup?: { modRevision: bigint } | null;
      },
      options: CommitOptions,
    ): Promise<CommitResult> => {
      const { user, credentials } = input;
      const indexKeys = getIndexKeys(user);
      const admins = changeAdmins(input.admins);
      const setup =
        input.setup === undefined
          ? null
          : { compare: modRevision(keys.setup, input.setup?.modRevision ?? 0n), op: remove(keys.setup) };
      return commit(
        { etcd },
        {
          compares: [
            ...[keys.user(user.id), ...indexKeys].map(absent),
            ...admins.compares,
            ...(setup ? [setup.compare] : []),
          ],
          then: [
            put(keys.user(user.id), userCodec.encode(user)),
            put(keys.credentials(user.id), credentialsCodec.encode(credentials)),
            ...indexKeys.map((key) => put(key, idCodec.encode({ v: 1, id: user.id }))),
            ...admins.then,
            ...(setup ? [setup.op] : []),
          ],
        },
        options,
      );
    },
    save: (
      stored: Stored<UserRecord>,
      change: { user: UserRecord; admins?: AdminsChange },
      options: CommitOptions,
    ): Promise<CommitResult> => {
      const key = keys.user(change.user.id);
      const admins = changeAdmins(change.admins);
      return commit(
        { etcd },
        {
          compares: [modRevision(key, stored.modRevision), ...admins.compares],
          then: [put(key, userCodec.encode(change.user)), ...admins.then],
        },
        options,
      );
    },
    /**
     * Saves credentials, optionally with a session and a user change in the same transaction. `session.expected` is the
     * revision at which an existing session was read, and is absent for a new session. `user` changes the OIDC link,
     * and makes the transaction fail if the subject belongs to another user.
     */
    saveCredentials: (
      stored: Stored<CredentialsRecord>,
      change: {
        credentials: CredentialsRecord;
        session?: { record: SessionRecord; lease: bigint; expected?: bigint };
        user?: UserChange;
      },
      options: CommitOptions,
    ): Promise<CommitResult> => {
      const key = keys.credentials(change.credentials.id);
      const session = change.session
        ? [
            put(
              keys.session(change.session.record.id),
              sessionCodec.encode(change.session.record),
              change.session.lease,
            ),
          ]
        : [];
      const user = changeUser(change.user);
      return commit(
        { etcd },
        {
          compares: [
            modRevision(key, stored.modRevision),
            ...(change.session
              ? [modRevision(keys.session(change.session.record.id), change.session.expected ?? 0n)]
              : []),
            ...user.compares,
          ],
          then: [put(key, credentialsCodec.encode(change.credentials)), ...session, ...user.then],
        },
        options,
      );
    },
    remove: (
      stored: Stored<UserRecord>,
      change: { admins?: AdminsChange },
      options: CommitOptions,
    ): Promise<CommitResult> => {
      const { id } = stored.value;
      const admins = changeAdmins(change.admins);
      return commit(
        { etcd },
        {
          compares: [modRevision(keys.user(id), stored.modRevision), ...admins.compares],
          then: [...listUserKeys(stored.value).map(remove), ...admins.then],
        },
        options,
      );
    },
  };
};
export type UsersStore = ReturnType<typeof createUsersStore>;

/** Returns all keys that are deleted with a user. */
const listUserKeys = (user: UserRecord): string[] => [
  keys.user(user.id),
  keys.credentials(user.id),
  keysForKind('compute/ssh-keys').getKey(user.id),
  // Otherwise, the undo of a cluster restore could return a user who was created again and then deleted.
  keys.withheldGrants(keyToPath(keys.user(user.id))),
  ...getIndexKeys(user),
];

/** Returns the unique index keys of a user: one for the username and one for the OIDC subject, if any. */
export const getIndexKeys = ({ userName, oidcSubject }: UserRecord): string[] => [
  keys.userName(userName),
  ...(oidcSubject === null ? [] : [oidcKey(oidcSubject)]),
];

/** Returns the index key of a subject. The subject is hashed, because it can be any text of any length. */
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

/** Builds the operations that update a user and its index keys. New index keys must not exist yet. */
const changeUser = (change: UserChange | undefined): { compares: Compare[]; then: Op[] } => {
  if (!change) return { compares: [], then: [] };
  const { stored, record } = change;
  const before = getIndexKeys(stored.value);
  const after = getIndexKeys(record);
  const addedKeys = after.filter((key) => !before.includes(key));
  const removedKeys = before.filter((key) => !after.includes(key));
  return {
    compares: [modRevision(keys.user(record.id), stored.modRevision), ...addedKeys.map(absent)],
    then: [
      put(keys.user(record.id), userCodec.encode(record)),
      ...addedKeys.map((key) => put(key, idCodec.encode({ v: 1, id: record.id }))),
      ...removedKeys.map(remove),
    ],
  };
};

const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
/** Compares the mod revision of a key. A revision of 0 means that the key does not exist. */
const modRevision = (key: string, equals: bigint): Compare => ({ kind: 'mod-revision', key, equals });
const put = (key: string, value: Uint8Array, lease?: bigint): Op => ({
  kind: 'put',
  key,
  value,
  ...(lease ? { lease } : {}),
});
const remove = (key: string): Op => ({ kind: 'delete', key });

/** Returns a copy of the user record without its link to the identity provider. */
export const withoutIdentityLink = ({ linkedAtMs: _, groups: _groups, ...record }: UserRecord): UserRecord => ({
  ...record,
  oidcSubject: null,
});
