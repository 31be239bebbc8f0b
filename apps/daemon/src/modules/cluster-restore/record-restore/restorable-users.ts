/**
 * Decides how a user is restored from a backup. A deleted user is recreated without a password. For an existing user,
 * only the display name and the role are restored. Sign-in settings are never reverted, because they were changed for a
 * reason.
 */
import { roleAllows } from '@quorate/core/access/role-allows';
import { compareFields } from '@quorate/core/browse/compare-fields';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import {
  type CredentialsRecord,
  credentialsCodec,
  getIndexKeys,
  idCodec,
  type UserRecord,
  userCodec,
} from '../../access/definitions/user';
import type { EvaluationContext, KeyWrite, RecordEvaluation, RecordPair } from './evaluation';

/** Determines whether restoring the user creates it, changes it, has no effect, or is rejected. */
export const evaluateUser = async (
  { snapshot, live }: RecordPair,
  context: EvaluationContext,
): Promise<RecordEvaluation> => {
  const { value: fromBackup } = userCodec.decode(snapshot);
  if (keys.user(fromBackup.id) !== snapshot.key)
    return { action: 'refused', reason: 'contains a user ID that does not match its key' };
  return live === null ? evaluateDeletedUser(fromBackup, context) : evaluateExistingUser(fromBackup, live);
};

/**
 * Returns the fields that are restored. `isDisabled` is excluded: a user who has left must not be enabled by a bulk
 * restore, and disabling a user must end their sessions, which writing a record does not do.
 */
const pickUserSettings = ({ displayName, role }: UserRecord) => ({ displayName, role });

const evaluateExistingUser = (fromBackup: UserRecord, live: KeyValue): RecordEvaluation => {
  const { value: current } = userCodec.decode(live);
  if (current.userName !== fromBackup.userName || current.oidcSubject !== fromBackup.oidcSubject)
    return { action: 'refused', reason: `now has a different username or SSO identity (${current.userName})` };
  const fields = compareFields(pickUserSettings(current), pickUserSettings(fromBackup)).map(({ field }) => field);
  if (fields.length === 0) return { action: 'equal' };
  const restored: UserRecord = { ...current, ...pickUserSettings(fromBackup) };
  return {
    action: 'change',
    fields,
    writes: [{ key: live.key, expected: live.modRevision, value: userCodec.encode(restored), before: live.value }],
    ...(roleAllows(current.role, restored.role)
      ? {}
      : { warning: `opens access: raises the role of ${current.userName} from ${current.role} to ${restored.role}` }),
    admin: isAdmin(current) === isAdmin(restored) ? null : { id: restored.id, isAdmin: isAdmin(restored) },
  };
};

const evaluateDeletedUser = async (
  fromBackup: UserRecord,
  { inSnapshot, inLive, nowMs }: EvaluationContext,
): Promise<RecordEvaluation> => {
  const credentials = await inSnapshot(keys.credentials(fromBackup.id));
  if (credentials === null) return { action: 'refused', reason: 'has no credentials in the backup' };
  const indexKeys = getIndexKeys(fromBackup);
  for (const key of [keys.credentials(fromBackup.id), ...indexKeys])
    if ((await inLive(key)) !== null)
      return {
        action: 'refused',
        reason: `has a username (${fromBackup.userName}) or SSO identity that now belongs to another user`,
      };
  const createKey = (key: string, value: Uint8Array): KeyWrite => ({ key, expected: 0n, value, before: null });
  return {
    action: 'create',
    fields: [],
    warning: `opens access: recreates the deleted user ${fromBackup.userName} with the ${fromBackup.role} role; the old password, passkeys and API tokens stay invalid`,
    writes: [
      // Project roles are not restored, because a project name may now belong to another team.
      createKey(
        keys.user(fromBackup.id),
        userCodec.encode({ ...fromBackup, projectRoles: undefined, groups: undefined, restoredAtMs: nowMs }),
      ),
      createKey(
        keys.credentials(fromBackup.id),
        credentialsCodec.encode(resetCredentials(credentialsCodec.decode(credentials).value)),
      ),
      ...indexKeys.map((key) => createKey(key, idCodec.encode({ v: 1, id: fromBackup.id }))),
    ],
    admin: isAdmin(fromBackup) ? { id: fromBackup.id, isAdmin: true } : null,
  };
};

/**
 * Prepares credentials from a backup for reuse. The password (which may have been changed), old sessions, recovery
 * codes (which may have been used) and passkeys (which may have been lost) become invalid.
 */
const resetCredentials = (restored: CredentialsRecord): CredentialsRecord => ({
  ...restored,
  password: null,
  mustChangePassword: false,
  epoch: restored.epoch + 1,
  twoFactor: restored.twoFactor && { ...restored.twoFactor, recovery: [] },
  pending: null,
  resetTag: null,
  passkeys: undefined,
});

const isAdmin = ({ role, isDisabled }: UserRecord): boolean => role === 'admin' && !isDisabled;
