/**
 * The user behind a person of the identity provider: found by subject alone, made at the first sign-in, with the role that the claims give.
 * A user with a password is never taken over, whatever name or address the provider tells: only that user can make the link (`link-identity.ts`).
 */

import { createHash, randomBytes } from 'node:crypto';
import type { Role } from '@quorate/core/access/role';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { AccessView } from '../authentication/access-view';
import { admitAdmin } from '../users/edit-users';
import { newCredentials, newUserId } from '../users/new-user';
import type { StoredUser, UserRow, UsersStore } from '../users/store';
import { displayNameOf, userNameOf } from './claims';
import { logRejection } from './diagnosis';
import type { Person } from './provider';

export type AdmitDeps = {
  readonly view: Pick<AccessView, 'settle'>;
  readonly users: UsersStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly recordEvent: RecordEvent;
  /** What people call the provider. */
  readonly label: string;
};
/** `role`: what the claims give. `followsClaims`: it also changes the role that the user has. */
export type Admission = { readonly person: Person; readonly role: Role; readonly followsClaims: boolean };
/** `before` is null for a user that was just made; `change` is null when nothing was written. */
export type Admitted = {
  readonly stored: StoredUser;
  readonly change: { readonly before: UserRow | null; readonly after: UserRow } | null;
};

/** Of competing changes of one user. */
const MAX_CONFLICTS = 16;

/** Throws OIDC_REFUSED for a disabled user, SETUP_NEEDED, CONFLICT, NO_QUORUM. */
export const admitPerson = async (deps: AdmitDeps, admission: Admission, signal: AbortSignal): Promise<Admitted> => {
  const { subject } = admission.person;
  const names = namesFor(admission.person);
  for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts += 1) {
    const stored = await deps.users.byOidcSubject(subject, signal);
    if (stored?.user.value.isDisabled) {
      const user = stored.user.value.userName;
      logRejection(deps.logger, {
        reason: 'the user is disabled',
        received: { subject, user },
        hint: `Enable the user with "quorate user set ${user} --enable".`,
      });
      throw new AppError('OIDC_REFUSED', { message: 'this account is disabled in Quorate' });
    }
    const admitted =
      stored === null
        ? await makeUser(deps, { admission, userName: names[0] ?? '' }, signal)
        : await follow(deps, { admission, stored }, signal);
    if (admitted !== null) return admitted;
    if (stored !== null) continue;
    // Somebody else has this name, or was faster with this very person.
    if ((await deps.users.byName(names[0] ?? '', signal)) !== null && names.length > 1) names.shift();
  }
  throw new AppError('CONFLICT', { message: 'the account is being modified by another request; try again' });
};

/** Null: not made, the name or the subject is taken. */
const makeUser = async (
  deps: AdmitDeps,
  { admission, userName }: { admission: Admission; userName: string },
  signal: AbortSignal,
): Promise<Admitted | null> => {
  const { person, role } = admission;
  if ((await deps.users.admins(signal)) === null) {
    logRejection(deps.logger, {
      reason: 'the cluster has no administrator yet',
      received: { subject: person.subject },
      hint: 'Run "quorated init" on a replica to create the first administrator.',
    });
    throw new AppError('SETUP_NEEDED', {
      message: 'the initial setup is not complete; complete it to create the first administrator',
    });
  }
  const user: UserRow = {
    v: 1,
    // By chance, not by subject: whoever comes back after being removed is somebody new.
    id: newUserId(randomBytes(32)),
    userName,
    displayName: displayNameOf(person.claims) ?? userName,
    role,
    isDisabled: false,
    oidcSubject: person.subject,
    createdAtMs: deps.clock.now(),
    createdBy: deps.label,
  };
  const admins = await admitAdmin(deps, { before: null, after: user }, signal);
  const made = await deps.users.create(
    { user, credentials: newCredentials(user.id, { password: null, mustChange: false }), ...admins },
    { signal },
  );
  if (!made.ok) return null;
  await deps.view.settle(made.revision, signal);
  deps.recordEvent({
    type: 'user.created',
    subject: userName,
    detail: `Created with the role ${role} at the first sign-in with ${deps.label}`,
  });
  const stored = await deps.users.get(user.id, signal);
  return stored && { stored, change: { before: null, after: user } };
};

/** The user with the role of the claims. Null: changed by somebody else meanwhile. */
const follow = async (
  deps: AdmitDeps,
  { admission, stored }: { admission: Admission; stored: StoredUser },
  signal: AbortSignal,
): Promise<Admitted | null> => {
  const before = stored.user.value;
  // Who linked an account of their own keeps the role that administrators gave it.
  if (!admission.followsClaims || before.linkedAtMs !== undefined || before.role === admission.role)
    return { stored, change: null };
  const after: UserRow = { ...before, role: admission.role };
  try {
    const admins = await admitAdmin(deps, { before, after }, signal);
    const saved = await deps.users.save(stored.user, { user: after, ...admins }, { signal });
    if (!saved.ok) return null;
    await deps.view.settle(saved.revision, signal);
  } catch (error) {
    if (!isAppError(error, 'LAST_ADMIN')) throw error;
    deps.logger.warn(
      { user: before.userName, role: after.role },
      'ignoring the role from the identity provider, because this user is the last administrator',
    );
    return { stored, change: null };
  }
  const now = await deps.users.get(before.id, signal);
  return now && { stored: now, change: { before, after } };
};

/** The name that the claims tell, then others that nobody else is likely to have. */
const namesFor = ({ subject, claims }: Person): string[] => {
  const name = userNameOf(claims);
  return [name, `${name}-2`, `${name}-3`, `${name}-${createHash('sha256').update(subject).digest('hex').slice(0, 7)}`];
};
