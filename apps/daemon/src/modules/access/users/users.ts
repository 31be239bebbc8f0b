/** Users as administrators see them and help them. Making and changing them: edit-users.ts. */
import { normalisePassword } from '@quorate/core/access/password';
import type { CreateUserInput, InitInput, UpdateUserInput, User } from '@quorate/core/api/access';
import type { ActorChange } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { byUserName } from '../authentication/ordered-table';
import { unlinked } from '../oidc/link-identity';
import { saveWithNewEpoch } from '../sessions/end-sessions';
import { isPauseOf, pauseIdOf, type Throttle } from '../sessions/throttle';
import { createListing, describeUser, type PageEnd, type PageWish, pageOf } from './describe';
import {
  createUser,
  type EditDeps,
  removeUser,
  requireUnscoped,
  showUser,
  unknownUser,
  updateUser,
} from './edit-users';
import { madePassword } from './new-user';
import type { createSetup } from './setup';

type UsersDeps = EditDeps & {
  readonly throttle: Pick<Throttle, 'unlock'>;
  readonly setup: Pick<ReturnType<typeof createSetup>, 'init'>;
};

export const createUsers = (deps: UsersDeps) => {
  const { view } = deps;
  const listed = createListing(deps, () => ({
    rows: view.inOrder().users(),
    textsOf: ({ value }) => [value.userName, value.displayName, value.role, value.id],
  }));
  return {
    /** By user name. */
    list: async (page: PageWish): Promise<{ users: User[] } & PageEnd> => {
      const { rows, ...end } = pageOf(listed(page.search), page, {
        ...byUserName,
        keyOf: ({ value }) => byUserName.keyOf(value),
      });
      return { users: rows.map((user) => describeUser({ view, nowMs: deps.clock.now() }, user)), ...end };
    },
    /** Throws NOT_FOUND. */
    get: (id: string): User => showUser(deps, id),
    create: (input: CreateUserInput, change: ActorChange) => createUser(deps, input, change),
    update: (input: UpdateUserInput, change: ActorChange) => updateUser(deps, input, change),
    remove: (input: { id: string; ifMatch?: string | undefined }, change: ActorChange) =>
      removeUser(deps, input, change),

    /** Also opens a paused account, removes passkeys and ends a link to the identity provider. Throws NOT_FOUND. A repeated request shows the password it gave. */
    resetPassword: async (
      input: { id: string; disableTwoFactor: boolean },
      { actor, once, signal }: ActorChange,
    ): Promise<{ user: User; password: string }> => {
      const password = madePassword(once.seed('reset password'));
      const resetTag = once.seed('reset tag').subarray(0, 8).toString('hex');
      const hash = await deps.hasher.hash(normalisePassword(password));
      for (;;) {
        const stored = await deps.users.get(input.id, signal);
        if (!stored) throw unknownUser(input.id);
        requireUnscoped(actor, stored.user.value.role);
        const before = stored.credentials.value;
        if (before.resetTag === resetTag) return { user: showUser(deps, input.id, stored.user), password };
        const second = input.disableTwoFactor ? { secondFactor: null, pending: null } : {};
        const credentials = {
          ...before,
          ...second,
          password: hash,
          mustChangePassword: true,
          resetTag,
          passkeys: undefined,
        };
        // Whoever had the old password may have added a passkey, or linked an identity of their own, with it.
        const row = stored.user.value;
        const user = row.linkedAtMs === undefined ? undefined : { stored: stored.user, row: unlinked(row) };
        if (
          (await saveWithNewEpoch(deps, { stored: stored.credentials, credentials, keep: null, user }, signal)) === null
        )
          continue;
        await deps.throttle.unlock(pausesOf(view, stored.user.value.userName), signal);
        return { user: showUser(deps, input.id, stored.user), password };
      }
    },

    /** Throws NOT_FOUND. Unlocking an open account is no error. */
    unlock: async (id: string, { signal }: ActorChange): Promise<User> => {
      const stored = await deps.users.get(id, signal);
      if (!stored) throw unknownUser(id);
      await deps.throttle.unlock(pausesOf(view, stored.user.value.userName), signal);
      return {
        ...showUser(deps, id, stored.user),
        ...(stored.user.value.isDisabled ? {} : { state: 'active' as const }),
        lockedUntil: null,
      };
    },

    /** Throws SETUP_DONE, PASSWORD_REFUSED. */
    init: async (input: InitInput, { once, signal }: ActorChange): Promise<{ user: User; password: string | null }> => {
      const made = input.password === undefined ? madePassword(once.seed('user password')) : null;
      const password = input.password ?? made ?? '';
      const { userName, displayName } = input;
      const id = await deps.setup.init(
        { userName, displayName, password, mustChange: made !== null, seed: once.seed('user id') },
        signal,
      );
      const stored = await deps.users.get(id, signal);
      return { user: showUser(deps, id, stored?.user), password: made };
    },
  };
};

const pausesOf = (view: AccessView, userName: string): string[] => [
  ...new Set([pauseIdOf(userName), ...[...view.pauses().keys()].filter((id) => isPauseOf(id, userName))]),
];
