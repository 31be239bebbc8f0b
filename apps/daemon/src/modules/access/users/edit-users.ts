/**
 * Creates, updates and deletes users. Each change is one transaction that also updates the list of administrators if
 * necessary, which guarantees that the last administrator cannot be removed.
 */

import { formatProjectRoles } from '@quorate/core/access/project-access';
import type { CreateUserInput, UpdateUserInput, User } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import type { Stored } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import type { ApiTokensStore } from '../definitions/api-token';
import type { SessionsStore } from '../definitions/session';
import type { AdminsChange, UserRecord, UsersStore } from '../definitions/user';
import type { CheckRoles } from '../project-members/role-check';
import { revokeAllSessions, tryCleanup } from '../sessions/revoke-sessions';
import { describeUser } from './describe';
import { deriveTemporaryPassword, newCredentials, newUserId, requireStrongPassword } from './new-user';
import type { PasswordHasher } from './password-hash';

export type EditDeps = {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly store: SessionsStore;
  readonly apiTokens: Pick<ApiTokensStore, 'revoke'>;
  readonly checkRoles: CheckRoles;
  readonly hasher: PasswordHasher;
  readonly clock: Pick<Clock, 'now'>;
};

/**
 * Returns the API representation of a user from the view, or from `latest` if that record is newer.
 *
 * @throws AppError `NOT_FOUND` if the user does not exist.
 */
export const getUser = (
  { view, clock }: Pick<EditDeps, 'view' | 'clock'>,
  id: string,
  latest?: Stored<UserRecord>,
): User => {
  const cached = view.users().get(id);
  const user = latest && (cached?.modRevision ?? 0n) < latest.modRevision ? latest : cached;
  if (!user) throw userNotFoundError(id);
  return describeUser({ view, nowMs: clock.now() }, user);
};

/**
 * Creates a user who must change the password at the first sign-in. `password` in the result is the generated password,
 * or null if the caller supplied one. A retry returns the same user.
 *
 * @throws AppError `USER_NAME_TAKEN`, `PASSWORD_REFUSED` or `SETUP_NEEDED`.
 */
export const createUser = async (
  deps: EditDeps,
  input: CreateUserInput,
  mutation: ActorMutationContext,
): Promise<{ user: User; password: string | null }> => {
  const { signal, idempotency } = mutation;
  await deps.checkRoles({ after: input }, signal);
  const id = newUserId(idempotency.seed('user id'));
  const password = input.password === undefined ? null : requireStrongPassword(input.password, input.userName);
  const generatedPassword = password === null ? deriveTemporaryPassword(idempotency.seed('user password')) : null;
  const credentials = newCredentials(id, {
    password: await deps.hasher.hash(password ?? generatedPassword ?? ''),
    mustChange: true,
  });
  const user: UserRecord = {
    v: 1,
    id,
    userName: input.userName,
    displayName: input.displayName ?? input.userName,
    role: input.role,
    projectRoles: input.projectRoles,
    isDisabled: false,
    oidcSubject: null,
    createdAtMs: deps.clock.now(),
    createdBy: mutation.actor.name,
  };
  return retryOnConflict({ signal }, async () => {
    const admins = await planAdminsChange(deps, { before: null, after: user }, signal);
    const result = await deps.users.create({ user, credentials, ...admins }, { signal });
    if (result.ok) {
      await deps.view.waitForRevision(result.revision, signal);
      return { user: getUser(deps, id, toStored(user, result.revision)), password: generatedPassword };
    }
    const existing = await deps.users.byName(input.userName, signal);
    if (existing?.user.value.id === id) return { user: getUser(deps, id, existing.user), password: generatedPassword };
    if (existing)
      throw new AppError('USER_NAME_TAKEN', {
        message: `user ${input.userName} already exists`,
        hint: advice`Choose a different name. To reset the password of the existing user, run ${step('reset-password', input.userName)}.`,
      });
    return RETRY;
  });
};

/**
 * Updates a user. Disabling a user revokes all of the user's sessions.
 *
 * @throws AppError `NOT_FOUND`, `STALE_EDIT` if `ifMatch` is outdated or `LAST_ADMIN`.
 */
export const updateUser = (
  deps: EditDeps,
  input: UpdateUserInput,
  { idempotency, signal }: ActorMutationContext,
): Promise<User> =>
  retryOnConflict({ signal }, async () => {
    const stored = (await deps.users.get(input.id, signal))?.user;
    if (!stored) throw userNotFoundError(input.id);
    const user = applyUpdate(stored.value, input);
    // An earlier attempt of this request made the change, so `ifMatch` no longer matches and must not be checked.
    if (idempotency.isRetry && hasSameEditableFields(stored.value, user)) return getUser(deps, input.id, stored);
    requireMatch(stored, input.ifMatch);
    if (hasSameEditableFields(stored.value, user)) return getUser(deps, input.id, stored);
    await deps.checkRoles({ before: stored.value, after: user }, signal);
    const admins = await planAdminsChange(deps, { before: stored.value, after: user }, signal);
    const result = await deps.users.save(stored, { user, ...admins }, { signal });
    if (!result.ok) return RETRY;
    await deps.view.waitForRevision(result.revision, signal);
    if (user.isDisabled && !stored.value.isDisabled) await revokeAllSessions(deps, { userId: user.id }, signal);
    return getUser(deps, input.id, toStored(user, result.revision));
  });

/**
 * Deletes a user, which invalidates the user's sessions and API tokens. Returns the deleted user.
 *
 * @throws AppError `NOT_FOUND`, `STALE_EDIT` if `ifMatch` is outdated, or `LAST_ADMIN`.
 */
export const removeUser = (
  deps: EditDeps,
  input: { id: string; ifMatch?: string | undefined },
  { signal }: ActorMutationContext,
): Promise<User> =>
  retryOnConflict({ signal }, async () => {
    const stored = (await deps.users.get(input.id, signal))?.user;
    if (!stored) throw userNotFoundError(input.id);
    requireMatch(stored, input.ifMatch);
    const before = getUser(deps, input.id, stored);
    const admins = await planAdminsChange(deps, { before: stored.value, after: null }, signal);
    const result = await deps.users.remove(stored, admins, { signal });
    if (!result.ok) return RETRY;
    await deps.view.waitForRevision(result.revision, signal);
    await tryCleanup(() => cleanUpDeletedUser(deps, input.id, signal));
    return before;
  });

/** Deletes the sessions of a deleted user and marks the API tokens as revoked. Both are already invalid. */
const cleanUpDeletedUser = async (
  { view, store, apiTokens, clock }: EditDeps,
  userId: string,
  signal: AbortSignal,
): Promise<void> => {
  const sessions = [...view.sessions().values()]
    .filter(({ value }) => value.userId === userId)
    .map(({ value }) => value.id);
  await store.remove(sessions, { signal });
  for (const stored of view.apiTokens().values())
    if (stored.value.ownerId === userId && stored.value.revokedAtMs === null)
      await apiTokens.revoke(stored, { ...stored.value, revokedAtMs: clock.now() }, { signal });
};

/**
 * Computes the update to the list of administrators that a user change requires, if any.
 *
 * @throws AppError `LAST_ADMIN` if the list would become empty, or `SETUP_NEEDED` if there is no list yet.
 */
export const planAdminsChange = async (
  deps: Pick<EditDeps, 'users'>,
  { before, after }: { before: UserRecord | null; after: UserRecord | null },
  signal: AbortSignal,
): Promise<{ admins?: AdminsChange }> => {
  const id = before?.id ?? after?.id ?? '';
  if (isAdmin(before) === isAdmin(after)) return {};
  const stored = await deps.users.admins(signal);
  if (!stored)
    throw new AppError('SETUP_NEEDED', {
      message: 'the initial setup is not complete; complete it to create the first administrator',
    });
  const others = stored.value.ids.filter((adminId) => adminId !== id);
  const ids = isAdmin(after) ? [...others, id] : others;
  if (ids.length === 0)
    throw new AppError('LAST_ADMIN', {
      message: 'the last enabled administrator cannot be deleted, disabled or demoted',
    });
  return { admins: { stored, ids } };
};

/** Returns true for an enabled administrator. */
export const isAdmin = (record: UserRecord | null): boolean =>
  record !== null && record.role === 'admin' && !record.isDisabled;

const applyUpdate = (record: UserRecord, input: UpdateUserInput): UserRecord => ({
  ...record,
  displayName: input.displayName ?? record.displayName,
  role: input.role ?? record.role,
  projectRoles: input.projectRoles ?? record.projectRoles,
  isDisabled: input.isDisabled ?? record.isDisabled,
});

const hasSameEditableFields = (a: UserRecord, b: UserRecord): boolean =>
  a.displayName === b.displayName &&
  a.role === b.role &&
  formatProjectRoles(a.projectRoles) === formatProjectRoles(b.projectRoles) &&
  a.isDisabled === b.isDisabled;

const requireMatch = (stored: Stored<UserRecord>, ifMatch: string | undefined): void => {
  if (ifMatch === undefined || ifMatch === stored.modRevision.toString()) return;
  throw new AppError('STALE_EDIT', {
    message: `user ${stored.value.userName} was modified by another request`,
    data: { etag: stored.modRevision.toString() },
  });
};

const toStored = (value: UserRecord, revision: bigint): Stored<UserRecord> => ({
  value,
  modRevision: revision,
  createRevision: revision,
  lease: 0n,
});

export const userNotFoundError = (id: string): AppError =>
  new AppError('NOT_FOUND', { message: `user ${id} does not exist`, data: { id } });
