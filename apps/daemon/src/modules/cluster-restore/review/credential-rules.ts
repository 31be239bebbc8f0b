/**
 * Describes each kind of credential as a set of grants, such as "is enabled" or "has this passkey". A restore keeps
 * only the grants that both the restored data and the replaced data have. See DESIGN.md.
 */
import { hash } from 'node:crypto';
import { type ProjectRoles, ROLES, type Role } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { SshKeySchema } from '@quorate/core/api/cloud-init';
import type { StoredKind } from '@quorate/core/browse/kinds';
import * as z from 'zod';
import { type Codec, createCodec } from '../../../platform/store/records';
import { type ApiTokenRecord, apiTokenCodec } from '../../access/definitions/api-token';
import { type GroupRecord, groupCodec } from '../../access/definitions/group';
import {
  type CredentialsRecord,
  credentialsCodec,
  type UserRecord,
  userCodec,
  withoutIdentityLink,
} from '../../access/definitions/user';
import { type JoinTokenRecord, JoinTokenRecordSchema } from '../../cluster/join/tokens-store';

/** A grant's ID, and its name for people. The name is null if another grant of the record says enough. */
export type Grant = readonly [id: string, label: string | null];
/** `allows` says whether a grant has not been revoked. `current` is the record in the data that is replaced. */
type Limits<T> = { readonly allows: (grant: string) => boolean; readonly current: T | null };

export type CredentialRule<T> = {
  readonly storedKind: StoredKind;
  readonly codec: Codec<T>;
  /** Returns the name in the list of changes. Without this function, the record belongs to the user with its ID. */
  readonly getName?: (record: T) => string;
  readonly listGrants: (record: T) => readonly Grant[];
  /** Returns the restored record without its revoked grants, or null if the record must be deleted. */
  readonly restrict: (target: T, limits: Limits<T>) => T | null;
  /**
   * Returns true if a write to the record since the last restore cannot have revoked what that restore withheld.
   * Without this function, every write may have.
   */
  readonly keepsWithheld?: (current: T, target: T) => boolean;
  /**
   * Returns true if `current` has a revocation that applies even if `target` was written later. The mere use of a
   * credential writes its record.
   */
  readonly hasFinalRevocation?: (current: T, target: T) => boolean;
};

const EXISTS = 'exists';
const USABLE = 'usable';

const listRoleGrants = (role: Role): Grant[] =>
  ROLES.filter((lower) => roleAllows(role, lower)).map((lower) => [
    `role:${lower}`,
    lower === role && role !== 'member' ? `the ${role} role` : null,
  ]);

const listProjectGrants = (roles: ProjectRoles | undefined): Grant[] =>
  Object.entries(roles ?? {}).flatMap(([project, role]): Grant[] => [
    [`viewer:${project}`, null],
    [`${role}:${project}`, `the ${role} role in project ${project}`],
  ]);

const restrictRole = (role: Role, allows: Limits<never>['allows']): Role =>
  ROLES.findLast((lower) => roleAllows(role, lower) && allows(`role:${lower}`)) ?? 'member';

const restrictProjectRoles = (roles: ProjectRoles, allows: Limits<never>['allows']): ProjectRoles =>
  Object.fromEntries(
    Object.entries(roles)
      .filter(([project]) => allows(`viewer:${project}`))
      .map(([project, role]) => [project, allows(`${role}:${project}`) ? role : 'viewer']),
  );

export const userRule: CredentialRule<UserRecord> = {
  storedKind: 'access/users',
  codec: userCodec,
  getName: ({ userName }) => userName,
  listGrants: ({ isDisabled, role, projectRoles, groups = [], oidcSubject }) => [
    [EXISTS, 'the account'],
    ...(isDisabled ? [] : [[USABLE, 'the permission to sign in'] as const]),
    ...listRoleGrants(role),
    ...listProjectGrants(projectRoles),
    ...groups.map((group): Grant => [`group:${group}`, `the membership in group ${group}`]),
    ...(oidcSubject === null ? [] : [[`oidc:${oidcSubject}`, 'the single sign-on link'] as const]),
  ],
  restrict: (target, { allows, current }) => {
    if (!allows(EXISTS)) return null;
    const user = {
      ...target,
      isDisabled: target.isDisabled || !allows(USABLE),
      role: restrictRole(target.role, allows),
      projectRoles: target.projectRoles && restrictProjectRoles(target.projectRoles, allows),
      groups: target.groups?.filter((group) => allows(`group:${group}`)),
      restoredAtMs: current?.restoredAtMs ?? target.restoredAtMs,
    };
    return user.oidcSubject === null || allows(`oidc:${user.oidcSubject}`) ? user : withoutIdentityLink(user);
  },
};

const getPasswordGrant = ({ password }: CredentialsRecord): string => `password:${hash('sha256', password ?? '')}`;
const getTwoFactorGrant = ({ twoFactor }: CredentialsRecord): string => `2fa:${twoFactor?.confirmedAtMs}`;
const getRecoveryGrant = (digest: string): string => `recovery:${hash('sha256', digest)}`;

/** Returns the password and the 2FA settings that were valid last. */
const chooseSecrets = (
  target: CredentialsRecord,
  { allows, current }: Limits<CredentialsRecord>,
): CredentialsRecord => {
  // Every change of the password increments the epoch.
  if (current !== null) return current.epoch >= target.epoch ? current : target;
  const { twoFactor } = target;
  if (!allows(getPasswordGrant(target)) || !allows(getTwoFactorGrant(target)))
    return { ...target, password: null, twoFactor: null, pending: null };
  const recovery = twoFactor?.recovery.filter((digest) => allows(getRecoveryGrant(digest))) ?? [];
  return { ...target, twoFactor: twoFactor && { ...twoFactor, recovery } };
};

export const signInRule: CredentialRule<CredentialsRecord> = {
  storedKind: 'access/credentials',
  codec: credentialsCodec,
  listGrants: (record) => [
    [getPasswordGrant(record), record.password === null ? null : 'the password'],
    [getTwoFactorGrant(record), record.twoFactor === null ? null : 'the authenticator app (2FA)'],
    ...(record.twoFactor?.recovery ?? []).map((digest): Grant => [getRecoveryGrant(digest), 'a recovery code']),
    ...(record.passkeys ?? []).map(({ credentialId, name }): Grant => [`passkey:${credentialId}`, `passkey "${name}"`]),
  ],
  restrict: (target, limits) => ({
    ...chooseSecrets(target, limits),
    passkeys: target.passkeys
      ?.filter(({ credentialId }) => limits.allows(`passkey:${credentialId}`))
      // The current record has the latest signature counter.
      .map((passkey) => limits.current?.passkeys?.find((own) => own.credentialId === passkey.credentialId) ?? passkey),
  }),
  // A sign-in changes the record too, but only a change of the epoch can be a reset, which deletes all passkeys.
  keepsWithheld: (current, target) => current.epoch <= target.epoch,
  hasFinalRevocation: (current, target) => current.epoch > target.epoch,
};

export const groupRule: CredentialRule<GroupRecord> = {
  storedKind: 'access/groups',
  codec: groupCodec,
  getName: ({ name }) => name,
  listGrants: ({ projectRoles }) => listProjectGrants(projectRoles),
  restrict: (target, { allows }) => {
    const projectRoles = restrictProjectRoles(target.projectRoles, allows);
    return Object.keys(projectRoles).length === 0 ? null : { ...target, projectRoles };
  },
};

export const apiTokenRule: CredentialRule<ApiTokenRecord> = {
  storedKind: 'access/api-tokens',
  codec: apiTokenCodec,
  getName: ({ name, id }) => `${name} (${id})`,
  hasFinalRevocation: ({ revokedAtMs }) => revokedAtMs !== null,
  listGrants: ({ revokedAtMs, role, projectRoles }) =>
    revokedAtMs === null ? [[USABLE, 'the token'], ...listRoleGrants(role), ...listProjectGrants(projectRoles)] : [],
  restrict: (target, { allows, current }) => {
    if (target.revokedAtMs !== null) return target;
    if (!allows(USABLE)) return current;
    return {
      ...target,
      role: restrictRole(target.role, allows),
      projectRoles: target.projectRoles && restrictProjectRoles(target.projectRoles, allows),
    };
  },
};

export const joinTokenRule: CredentialRule<JoinTokenRecord> = {
  storedKind: 'join-tokens',
  codec: createCodec(JoinTokenRecordSchema),
  getName: ({ name, id }) => (name === null ? id : `${name} (${id})`),
  hasFinalRevocation: ({ revokedAtMs }) => revokedAtMs !== null,
  listGrants: ({ revokedAtMs, uses, maxUses }) =>
    revokedAtMs === null
      ? [[`uses:${uses.length}`, uses.length < maxUses ? `the token, used ${uses.length} of ${maxUses} times` : null]]
      : [],
  restrict: (target, { allows, current }) => {
    if (target.revokedAtMs !== null || allows(`uses:${target.uses.length}`)) return target;
    return current?.revokedAtMs === null && current.uses.length < target.uses.length ? target : current;
  },
};

const SshKeysSchema = z.object({ v: z.literal(1), keys: z.array(SshKeySchema.loose()) });

export const sshKeysRule: CredentialRule<z.output<typeof SshKeysSchema>> = {
  storedKind: 'compute/ssh-keys',
  codec: createCodec(SshKeysSchema),
  listGrants: ({ keys }) => keys.map(({ name, fingerprint }) => [fingerprint, `key ${name} (${fingerprint})`]),
  restrict: (target, { allows }) => ({ ...target, keys: target.keys.filter(({ fingerprint }) => allows(fingerprint)) }),
};
