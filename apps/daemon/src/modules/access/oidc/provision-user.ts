/**
 * Finds or creates the Quorate user for an identity that signed in with OIDC. Users are matched only by subject and are
 * created at their first sign-in, with the role from their claims. An existing user with a password is never matched by
 * name or email address. Only that user can link the identity (see `link-identity.ts`).
 */

import { createHash, randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { Role } from '@quorate/core/access/role';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import type { StoredUser, UserRecord, UsersStore } from '../definitions/user';
import type { CheckRoles } from '../project-members/role-check';
import { planAdminsChange } from '../users/edit-users';
import { newCredentials, newUserId } from '../users/new-user';
import { deriveDisplayName, deriveUserName } from './claims';
import { logRejection } from './diagnosis';
import type { OidcIdentity } from './provider';

export type ProvisionDeps = {
  readonly view: Pick<AccessView, 'waitForRevision'>;
  readonly users: UsersStore;
  readonly checkRoles: CheckRoles;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly recordEvent: RecordEvent;
  /** The display name of the identity provider. */
  readonly label: string;
};
/**
 * An authenticated identity and the role from its claims. If `syncsRole` is true, that role also replaces the role of
 * an existing user. `groups` lists the identity's groups that have project roles, sorted by name.
 */
export type ProvisionRequest = {
  readonly identity: OidcIdentity;
  readonly role: Role;
  readonly groups: string[];
  readonly syncsRole: boolean;
};
/** The provisioned user. `change` is null if nothing was written, and `change.before` is null for a new user. */
export type ProvisionResult = {
  readonly stored: StoredUser;
  readonly change: { readonly before: UserRecord | null; readonly after: UserRecord } | null;
};

/** The maximum number of attempts when other requests modify the same user concurrently. */
const MAX_CONFLICTS = 16;

/**
 * Returns the user for an identity, and creates the user or updates the role if necessary.
 *
 * @throws AppError `OIDC_REFUSED` if the user is disabled, `SETUP_NEEDED` if the cluster has no administrator,
 *   `CONFLICT` after too many concurrent changes, or `NO_QUORUM`.
 */
export const provisionUser = async (
  deps: ProvisionDeps,
  request: ProvisionRequest,
  signal: AbortSignal,
): Promise<ProvisionResult> => {
  const { subject } = request.identity;
  const names = listCandidateNames(request.identity);
  return retryOnConflict({ signal, maxAttempts: MAX_CONFLICTS }, async () => {
    const stored = await deps.users.byOidcSubject(subject, signal);
    if (stored?.user.value.isDisabled) {
      const user = stored.user.value.userName;
      logRejection(deps.logger, {
        reason: 'the user is disabled',
        received: { subject, user },
        hint: `Enable the user with ${step('edit-user', user, '--enable')}.`,
      });
      throw new AppError('OIDC_REFUSED', { message: 'this account is disabled in Quorate' });
    }
    const result =
      stored === null
        ? await createOidcUser(deps, { request, userName: names[0] ?? '' }, signal)
        : await syncRole(deps, { request, stored }, signal);
    if (result !== null) return result;
    if (stored !== null) return RETRY;
    // Either the username is taken, or a concurrent sign-in created the user for this identity.
    if ((await deps.users.byName(names[0] ?? '', signal)) !== null && names.length > 1) names.shift();
    return RETRY;
  });
};

/** Clears the groups of a user whose sign-in was rejected, so that existing sessions and tokens lose their roles too. */
export const removeGroups = (
  { users, view }: Pick<ProvisionDeps, 'users' | 'view'>,
  subject: string,
  signal: AbortSignal,
): Promise<void> =>
  retryOnConflict({ signal }, async () => {
    const stored = (await users.byOidcSubject(subject, signal))?.user;
    if (stored === undefined || (stored.value.groups ?? []).length === 0) return;
    const saved = await users.save(stored, { user: { ...stored.value, groups: [] } }, { signal });
    return saved.ok ? view.waitForRevision(saved.revision, signal) : RETRY;
  });

/** Creates the user. Returns null if the username or the subject is already taken. */
const createOidcUser = async (
  deps: ProvisionDeps,
  { request, userName }: { request: ProvisionRequest; userName: string },
  signal: AbortSignal,
): Promise<ProvisionResult | null> => {
  const { identity, role } = request;
  if ((await deps.users.admins(signal)) === null) {
    logRejection(deps.logger, {
      reason: 'the cluster has no administrator yet',
      received: { subject: identity.subject },
      hint: 'Run "quorated init" on a control plane host to create the first administrator.',
    });
    throw new AppError('SETUP_NEEDED', {
      message: 'the initial setup is not complete; complete it to create the first administrator',
    });
  }
  const user: UserRecord = {
    v: 1,
    // The ID is random and not derived from the subject, so that a deleted user who signs in again is a new user.
    id: newUserId(randomBytes(32)),
    userName,
    displayName: deriveDisplayName(identity.claims) ?? userName,
    role,
    ...(request.groups.length === 0 ? {} : { groups: request.groups }),
    isDisabled: false,
    oidcSubject: identity.subject,
    createdAtMs: deps.clock.now(),
    createdBy: deps.label,
  };
  await deps.checkRoles({ after: user }, signal);
  const admins = await planAdminsChange(deps, { before: null, after: user }, signal);
  const created = await deps.users.create(
    { user, credentials: newCredentials(user.id, { password: null, mustChange: false }), ...admins },
    { signal },
  );
  if (!created.ok) return null;
  await deps.view.waitForRevision(created.revision, signal);
  deps.recordEvent({
    type: 'user.created',
    subject: userName,
    detail: `Created with the role ${role} at the first sign-in with ${deps.label}`,
  });
  const stored = await deps.users.get(user.id, signal);
  return stored && { stored, change: { before: null, after: user } };
};

/** Updates the user's role and groups from the claims. Returns null if the user was modified concurrently. */
const syncRole = async (
  deps: ProvisionDeps,
  { request, stored }: { request: ProvisionRequest; stored: StoredUser },
  signal: AbortSignal,
): Promise<ProvisionResult | null> => {
  const before = stored.user.value;
  // A user who linked an existing account keeps the roles that an administrator assigned.
  if (before.linkedAtMs !== undefined) return { stored, change: null };
  const role = request.syncsRole ? request.role : before.role;
  if (role === before.role && isDeepStrictEqual(request.groups, before.groups ?? [])) return { stored, change: null };
  const after: UserRecord = { ...before, role, groups: request.groups };
  await deps.checkRoles({ before, after }, signal);
  try {
    const admins = await planAdminsChange(deps, { before, after }, signal);
    const saved = await deps.users.save(stored.user, { user: after, ...admins }, { signal });
    if (!saved.ok) return null;
    await deps.view.waitForRevision(saved.revision, signal);
  } catch (error) {
    if (!isAppError(error, 'LAST_ADMIN')) throw error;
    deps.logger.warn(
      { user: before.userName, role: after.role },
      'ignoring the role from the identity provider, because this user is the last administrator',
    );
    return syncRole(deps, { request: { ...request, syncsRole: false }, stored }, signal);
  }
  const updated = await deps.users.get(before.id, signal);
  return updated && { stored: updated, change: { before, after } };
};

/** Returns the usernames to try: the name from the claims, followed by variants that are unlikely to be taken. */
const listCandidateNames = ({ subject, claims }: OidcIdentity): string[] => {
  const name = deriveUserName(claims);
  return [name, `${name}-2`, `${name}-3`, `${name}-${createHash('sha256').update(subject).digest('hex').slice(0, 7)}`];
};
