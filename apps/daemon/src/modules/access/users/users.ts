/**
 * The user administration service: listing users, resetting passwords and unlocking accounts. `edit-users.ts`
 * implements creating, updating and deleting users.
 */
import { normalizePassword } from '@quorate/core/access/password';
import { formatProjectRoles } from '@quorate/core/access/project-access';
import type { CreateUserInput, InitInput, UpdateUserInput, User } from '@quorate/core/api/access';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import { byUserName } from '../authentication/ordered-table';
import { withoutIdentityLink } from '../definitions/user';
import { saveWithNewEpoch } from '../sessions/revoke-sessions';
import { getLockoutId, isLockoutIdOf, type Throttle } from '../sessions/throttle';
import { createListing, describeUser, type PageInfo, type PageRequest, paginate } from './describe';
import { createUser, type EditDeps, getUser, isAdmin, removeUser, updateUser, userNotFoundError } from './edit-users';
import { deriveTemporaryPassword } from './new-user';
import type { createSetup } from './setup';

type UsersDeps = EditDeps & {
  readonly throttle: Pick<Throttle, 'unlock'>;
  readonly setup: Pick<ReturnType<typeof createSetup>, 'init'>;
};

export const createUsersService = (deps: UsersDeps) => {
  const { view } = deps;
  const searchUsers = createListing(deps, () => ({
    rows: view.inOrder().users(),
    getSearchTexts: ({ value }) => [
      value.userName,
      value.displayName,
      value.role,
      value.id,
      formatProjectRoles(value.projectRoles),
    ],
  }));
  return {
    /** Lists users, ordered by username. */
    list: async (page: PageRequest): Promise<{ users: User[]; lastAdminId: string | undefined } & PageInfo> => {
      const { rows, ...pageInfo } = paginate(searchUsers(page.search), page, {
        ...byUserName,
        getKey: ({ value }) => byUserName.getKey(value),
      });
      const [admin, secondAdmin] = view
        .users()
        .values()
        .filter(({ value }) => isAdmin(value));
      const users = rows.map((user) => describeUser({ view, nowMs: deps.clock.now() }, user));
      return { users, lastAdminId: secondAdmin === undefined ? admin?.value.id : undefined, ...pageInfo };
    },
    /**
     * Returns a user from the view.
     *
     * @throws AppError `NOT_FOUND` if the user does not exist.
     */
    get: (id: string): User => getUser(deps, id),
    create: (input: CreateUserInput, mutation: ActorMutationContext) => createUser(deps, input, mutation),
    update: (input: UpdateUserInput, mutation: ActorMutationContext) => updateUser(deps, input, mutation),
    remove: (input: { id: string; ifMatch?: string | undefined }, mutation: ActorMutationContext) =>
      removeUser(deps, input, mutation),

    /**
     * Sets a temporary password and revokes all sessions. Also unlocks the account, deletes its passkeys and removes a
     * link to the identity provider. A retry returns the same password.
     *
     * @throws AppError `NOT_FOUND`.
     */
    resetPassword: async (
      input: { id: string; disableTwoFactor: boolean },
      { idempotency, signal }: ActorMutationContext,
    ): Promise<{ user: User; password: string }> => {
      const password = deriveTemporaryPassword(idempotency.seed('reset password'));
      const resetTag = idempotency.seed('reset tag').subarray(0, 8).toString('hex');
      const hash = await deps.hasher.hash(normalizePassword(password));
      return retryOnConflict({ signal }, async () => {
        const stored = await deps.users.get(input.id, signal);
        if (!stored) throw userNotFoundError(input.id);
        const before = stored.credentials.value;
        if (before.resetTag === resetTag) return { user: getUser(deps, input.id, stored.user), password };
        const twoFactorReset = input.disableTwoFactor ? { twoFactor: null, pending: null } : {};
        const credentials = {
          ...before,
          ...twoFactorReset,
          password: hash,
          mustChangePassword: true,
          resetTag,
          passkeys: undefined,
        };
        // Anyone who knew the old password could have used it to register a passkey or to link an identity.
        const record = stored.user.value;
        const user =
          record.linkedAtMs === undefined ? undefined : { stored: stored.user, record: withoutIdentityLink(record) };
        if (
          (await saveWithNewEpoch(deps, { stored: stored.credentials, credentials, keep: null, user }, signal)) === null
        )
          return RETRY;
        await deps.throttle.unlock(listLockoutIds(view, stored.user.value.userName), signal);
        return { user: getUser(deps, input.id, stored.user), password };
      });
    },

    /**
     * Clears the lockout after failed sign-ins. Succeeds if the account is not locked.
     *
     * @throws AppError `NOT_FOUND` if the user does not exist.
     */
    unlock: async (id: string, { signal }: ActorMutationContext): Promise<User> => {
      const stored = await deps.users.get(id, signal);
      if (!stored) throw userNotFoundError(id);
      await deps.throttle.unlock(listLockoutIds(view, stored.user.value.userName), signal);
      return {
        ...getUser(deps, id, stored.user),
        ...(stored.user.value.isDisabled ? {} : { state: 'active' as const }),
        lockedUntil: null,
      };
    },

    /**
     * Creates the first administrator. Generates and returns a temporary password if the input has none.
     *
     * @throws AppError `SETUP_DONE` or `PASSWORD_REFUSED`.
     */
    init: async (
      input: InitInput,
      { idempotency, signal }: ActorMutationContext,
    ): Promise<{ user: User; password: string | null }> => {
      const generatedPassword =
        input.password === undefined ? deriveTemporaryPassword(idempotency.seed('user password')) : null;
      const password = input.password ?? generatedPassword ?? '';
      const { userName, displayName } = input;
      const id = await deps.setup.init(
        { userName, displayName, password, mustChange: generatedPassword !== null, seed: idempotency.seed('user id') },
        signal,
      );
      const stored = await deps.users.get(id, signal);
      return { user: getUser(deps, id, stored?.user), password: generatedPassword };
    },
  };
};

const listLockoutIds = (view: AccessView, userName: string): string[] => [
  ...new Set([getLockoutId(userName), ...[...view.lockouts().keys()].filter((id) => isLockoutIdOf(id, userName))]),
];
