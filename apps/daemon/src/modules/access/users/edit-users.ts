/** Making, changing and removing users: each one transaction, in which the list of administrators stands up for the last of them. */
import type { Role } from '@quorate/core/access/role';
import type { CreateUserInput, UpdateUserInput, User } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Actor, ActorChange } from '../../../platform/rpc/actor';
import type { Stored } from '../../../platform/store/records';
import type { ApiTokensStore } from '../api-tokens/store';
import type { AccessView } from '../authentication/access-view';
import { endSessions, tidyUp } from '../sessions/end-sessions';
import type { SessionsStore } from '../sessions/store';
import { describeUser } from './describe';
import { madePassword, newCredentials, newUserId, requireGoodPassword } from './new-user';
import type { PasswordHasher } from './password-hash';
import type { AdminsChange, UserRow, UsersStore } from './store';

export type EditDeps = {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly store: SessionsStore;
  readonly apiTokens: Pick<ApiTokensStore, 'revoke'>;
  readonly hasher: PasswordHasher;
  readonly clock: Pick<Clock, 'now'>;
};

/** The user as this replica knows it, or as it was just read or written where that is newer. Throws NOT_FOUND. */
export const showUser = (
  { view, clock }: Pick<EditDeps, 'view' | 'clock'>,
  id: string,
  own?: Stored<UserRow>,
): User => {
  const known = view.users().get(id);
  const user = own && (known?.modRevision ?? 0n) < own.modRevision ? own : known;
  if (!user) throw unknownUser(id);
  return describeUser({ view, nowMs: clock.now() }, user);
};

/**
 * Users have no scopes: a token that is narrowed to some nouns would make itself everything by a user of its own. Throws FORBIDDEN for more than a viewer.
 */
export const requireUnscoped = (actor: Pick<Actor, 'name' | 'scopes'>, role: Role): void => {
  if (actor.scopes === null || role === 'viewer') return;
  throw new AppError('FORBIDDEN', {
    message: `API token ${actor.name} is limited to the scopes ${actor.scopes.join(', ')}, so it cannot grant the broader role ${role}`,
    hint: 'Use an API token without scopes, or sign in as a user.',
    data: { role, scopes: actor.scopes },
  });
};

/** Throws USER_NAME_TAKEN, PASSWORD_REFUSED, SETUP_NEEDED. A repeated request finds the user it made. */
export const createUser = async (
  deps: EditDeps,
  input: CreateUserInput,
  change: ActorChange,
): Promise<{ user: User; password: string | null }> => {
  const { signal, once } = change;
  requireUnscoped(change.actor, input.role);
  const id = newUserId(once.seed('user id'));
  const password = input.password === undefined ? null : requireGoodPassword(input.password, input.userName);
  const made = password === null ? madePassword(once.seed('user password')) : null;
  const credentials = newCredentials(id, {
    password: await deps.hasher.hash(password ?? made ?? ''),
    mustChange: true,
  });
  const user: UserRow = {
    v: 1,
    id,
    userName: input.userName,
    displayName: input.displayName ?? input.userName,
    role: input.role,
    isDisabled: false,
    oidcSubject: null,
    createdAtMs: deps.clock.now(),
    createdBy: change.actor.name,
  };
  for (;;) {
    const admins = await admitAdmin(deps, { before: null, after: user }, signal);
    const result = await deps.users.create({ user, credentials, ...admins }, { signal });
    if (result.ok) {
      await deps.view.settle(result.revision, signal);
      return { user: showUser(deps, id, storedAs(user, result.revision)), password: made };
    }
    const found = await deps.users.byName(input.userName, signal);
    if (found?.user.value.id === id) return { user: showUser(deps, id, found.user), password: made };
    if (found)
      throw new AppError('USER_NAME_TAKEN', {
        message: `user ${input.userName} already exists`,
        hint: `Choose a different name. To reset the password of the existing user, run "quorate user reset-password ${input.userName}".`,
      });
  }
};

/** Throws NOT_FOUND, STALE_EDIT, LAST_ADMIN. Disabling ends all sessions of the user. */
export const updateUser = async (
  deps: EditDeps,
  input: UpdateUserInput,
  { actor, once, signal }: ActorChange,
): Promise<User> => {
  for (;;) {
    const stored = (await deps.users.get(input.id, signal))?.user;
    if (!stored) throw unknownUser(input.id);
    const user = edited(stored.value, input);
    if (user.role !== stored.value.role) requireUnscoped(actor, user.role);
    // An earlier try of the same request did it; its revision is not the one that was named.
    if (once.isRepeat && isSame(stored.value, user)) return showUser(deps, input.id, stored);
    requireMatch(stored, input.ifMatch);
    if (isSame(stored.value, user)) return showUser(deps, input.id, stored);
    const admins = await admitAdmin(deps, { before: stored.value, after: user }, signal);
    const result = await deps.users.save(stored, { user, ...admins }, { signal });
    if (!result.ok) continue;
    await deps.view.settle(result.revision, signal);
    if (user.isDisabled && !stored.value.isDisabled) await endSessions(deps, { userId: user.id }, signal);
    return showUser(deps, input.id, storedAs(user, result.revision));
  }
};

/** The user as it was. Its sessions end and its API tokens are void from this moment on. Throws NOT_FOUND, STALE_EDIT, LAST_ADMIN. */
export const removeUser = async (
  deps: EditDeps,
  input: { id: string; ifMatch?: string | undefined },
  { signal }: ActorChange,
): Promise<User> => {
  for (;;) {
    const stored = (await deps.users.get(input.id, signal))?.user;
    if (!stored) throw unknownUser(input.id);
    requireMatch(stored, input.ifMatch);
    const before = showUser(deps, input.id, stored);
    const admins = await admitAdmin(deps, { before: stored.value, after: null }, signal);
    const result = await deps.users.remove(stored, admins, { signal });
    if (!result.ok) continue;
    await deps.view.settle(result.revision, signal);
    await tidyUp(() => removeRemains(deps, input.id, signal));
    return before;
  }
};

/** Void already, since their user is gone: sessions go, tokens stay listed for a while. */
const removeRemains = async (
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

/** What the list of administrators becomes with this change; nothing when it stays. Throws LAST_ADMIN, SETUP_NEEDED. */
export const admitAdmin = async (
  deps: Pick<EditDeps, 'users'>,
  { before, after }: { before: UserRow | null; after: UserRow | null },
  signal: AbortSignal,
): Promise<{ admins?: AdminsChange }> => {
  const id = before?.id ?? after?.id ?? '';
  if (isAdmin(before) === isAdmin(after)) return {};
  const stored = await deps.users.admins(signal);
  if (!stored)
    throw new AppError('SETUP_NEEDED', {
      message: 'the initial setup is not complete; complete it to create the first administrator',
    });
  const others = stored.value.ids.filter((each) => each !== id);
  const ids = isAdmin(after) ? [...others, id] : others;
  if (ids.length === 0)
    throw new AppError('LAST_ADMIN', {
      message: 'the last enabled administrator cannot be deleted, disabled or demoted',
    });
  return { admins: { stored, ids } };
};

const isAdmin = (row: UserRow | null): boolean => row !== null && row.role === 'admin' && !row.isDisabled;

const edited = (row: UserRow, input: UpdateUserInput): UserRow => ({
  ...row,
  displayName: input.displayName ?? row.displayName,
  role: input.role ?? row.role,
  isDisabled: input.isDisabled ?? row.isDisabled,
});

const isSame = (a: UserRow, b: UserRow): boolean =>
  a.displayName === b.displayName && a.role === b.role && a.isDisabled === b.isDisabled;

const requireMatch = (stored: Stored<UserRow>, ifMatch: string | undefined): void => {
  if (ifMatch === undefined || ifMatch === stored.modRevision.toString()) return;
  throw new AppError('STALE_EDIT', {
    message: `user ${stored.value.userName} was modified by another request`,
    data: { etag: stored.modRevision.toString() },
  });
};

const storedAs = (value: UserRow, revision: bigint): Stored<UserRow> => ({
  value,
  modRevision: revision,
  createRevision: revision,
  lease: 0n,
});

export const unknownUser = (id: string): AppError =>
  new AppError('NOT_FOUND', { message: `user ${id} does not exist`, data: { id } });
