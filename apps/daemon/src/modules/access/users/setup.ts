/** The first administrator: by the set-up secret or from the host itself. Of any number of callers exactly one succeeds. */
import { randomBytes } from 'node:crypto';
import { normalisePassword } from '@quorate/core/access/password';
import { parseSetupSecret } from '@quorate/core/access/secret';
import type { SetupInput } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Origin } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { isDigestOf } from '../authentication/authenticate';
import type { SessionMaker, SignedIn } from '../sessions/session-maker';
import { type AccessKeyPort, requireKey } from '../sessions/signed-secrets';
import type { Throttle } from '../sessions/throttle';
import { newCredentials, newUserId, requireGoodPassword } from './new-user';
import type { PasswordHasher } from './password-hash';
import type { SetupStore } from './setup-store';
import type { UserRow, UsersStore } from './store';

type SetupDeps = {
  readonly view: Pick<AccessView, 'settle'>;
  readonly users: UsersStore;
  readonly setup: Pick<SetupStore, 'get'>;
  readonly maker: Pick<SessionMaker, 'begin'>;
  readonly hasher: PasswordHasher;
  readonly throttle: Pick<Throttle, 'charge'>;
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
};

export const createSetup = (deps: SetupDeps) => ({
  /** Throws SETUP_DONE, SETUP_SECRET_INVALID, PASSWORD_REFUSED, RATE_LIMITED, LEARNER_READ_ONLY, NO_QUORUM. */
  setup: async (input: SetupInput, origin: Origin, signal: AbortSignal): Promise<SignedIn> => {
    requireKey(deps.key);
    if ((await deps.users.admins(signal)) !== null) throw setupDone();
    const charge = await deps.throttle.charge({ account: null, from: origin.from, isTrusted: false }, signal);
    const row = await deps.setup.get({ signal });
    const secret = parseSetupSecret(input.secret);
    // Read in this order: a secret that is gone by now was used by somebody faster.
    if (!row && (await deps.users.admins(signal)) !== null) throw setupDone();
    if (!row || secret === null || !isDigestOf(row.value.sha256, secret))
      throw new AppError('SETUP_SECRET_INVALID', { message: 'the setup secret is incorrect' });
    await charge.clear(signal);
    const password = requireGoodPassword(input.password, input.userName);
    const user = firstAdmin(newUserId(randomBytes(32)), { ...input, createdBy: 'set-up', nowMs: deps.clock.now() });
    const credentials = newCredentials(user.id, { password: await deps.hasher.hash(password), mustChange: false });
    const made = await deps.users.create(
      { user, credentials, admins: { stored: null, ids: [user.id] }, setup: row },
      { signal },
    );
    if (!made.ok) throw setupDone();
    await deps.view.settle(made.revision, signal);
    const stored = await deps.users.get(user.id, signal);
    const signedIn =
      stored &&
      (await deps.maker.begin(stored, { credentials: stored.credentials.value, method: 'setup', origin }, signal));
    if (!signedIn)
      throw new AppError('CONFLICT', {
        message: 'the administrator account was created but then modified by another request; sign in to continue',
      });
    return signedIn;
  },

  /**
   * From the host itself, without the secret. Repeated with the same seed it finds its own work and succeeds again. Throws SETUP_DONE,
   * PASSWORD_REFUSED, NO_QUORUM.
   */
  init: async (
    input: { userName: string; displayName?: string | undefined; password: string; mustChange: boolean; seed: Buffer },
    signal: AbortSignal,
  ): Promise<string> => {
    const password = normalisePassword(input.password);
    if (!input.mustChange) requireGoodPassword(input.password, input.userName);
    const id = newUserId(input.seed);
    const user = firstAdmin(id, { ...input, createdBy: 'local administrator', nowMs: deps.clock.now() });
    const admins = await deps.users.admins(signal);
    if (admins === null) {
      const row = await deps.setup.get({ signal });
      const credentials = newCredentials(id, {
        password: await deps.hasher.hash(password),
        mustChange: input.mustChange,
      });
      const made = await deps.users.create(
        { user, credentials, admins: { stored: null, ids: [id] }, setup: row },
        { signal },
      );
      if (made.ok) {
        await deps.view.settle(made.revision, signal);
        return id;
      }
    }
    if ((await deps.users.get(id, signal)) === null) throw setupDone();
    return id;
  },
});

const firstAdmin = (
  id: string,
  of: {
    readonly userName: string;
    readonly displayName?: string | undefined;
    readonly createdBy: string;
    readonly nowMs: number;
  },
): UserRow => ({
  v: 1,
  id,
  userName: of.userName,
  displayName: of.displayName ?? of.userName,
  role: 'admin',
  isDisabled: false,
  oidcSubject: null,
  createdAtMs: of.nowMs,
  createdBy: of.createdBy,
});

const setupDone = (): AppError => new AppError('SETUP_DONE', { message: 'this cluster already has an administrator' });
