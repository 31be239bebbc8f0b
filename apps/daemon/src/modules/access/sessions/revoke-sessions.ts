// Revokes all sessions of a user in one transaction. A session is valid only while its epoch equals the epoch of the
// user's credentials, so incrementing that epoch invalidates every session.

import { AppError } from '@quorate/core/errors/app-error';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import type { SessionsStore } from '../definitions/session';
import type { CredentialsRecord, UserChange, UsersStore } from '../definitions/user';

type RevokeDeps = {
  readonly view: AccessView;
  readonly users: Pick<UsersStore, 'get' | 'saveCredentials'>;
  readonly store: SessionsStore;
};

/** Revokes all sessions of a user. Returns the number of revoked sessions according to this replica's view. */
export const revokeAllSessions = (
  deps: RevokeDeps,
  target: { userId: string },
  signal: AbortSignal,
): Promise<{ revoked: number }> =>
  retryOnConflict({ signal }, async () => {
    const stored = await deps.users.get(target.userId, signal);
    if (!stored) return { revoked: 0 };
    const revoked = await saveWithNewEpoch(
      deps,
      { stored: stored.credentials, credentials: stored.credentials.value, keep: null },
      signal,
    );
    return revoked ?? RETRY;
  });

type CredentialsUpdate = {
  readonly stored: Parameters<UsersStore['saveCredentials']>[0];
  readonly credentials: CredentialsRecord;
  /** The ID of a session that stays valid, or null to revoke all sessions. */
  readonly keep: string | null;
  /** A change to the user record that is saved in the same transaction. */
  readonly user?: UserChange | undefined;
};

/**
 * Saves credentials with the next epoch, which revokes all of the user's sessions except `keep`. Returns null without
 * changing anything if one of the records was modified concurrently.
 */
export const saveWithNewEpoch = async (
  deps: RevokeDeps,
  update: CredentialsUpdate,
  signal: AbortSignal,
): Promise<{ revoked: number } | null> => {
  const { stored, keep } = update;
  const credentials = { ...update.credentials, epoch: stored.value.epoch + 1 };
  const keptSession = keep === null ? null : await deps.store.get(keep, signal);
  const session = keptSession && {
    record: { ...keptSession.value, epoch: credentials.epoch },
    lease: keptSession.lease,
    expected: keptSession.modRevision,
  };
  const result = await deps.users.saveCredentials(
    stored,
    { credentials, ...(session ? { session } : {}), ...(update.user ? { user: update.user } : {}) },
    { signal },
  );
  if (!result.ok) return null;
  const staleSessions = [...deps.view.sessions().values()]
    .map(({ value }) => value)
    .filter((record) => record.userId === credentials.id && record.id !== keep);
  await deps.view.waitForRevision(result.revision, signal);
  await tryCleanup(() =>
    deps.store.remove(
      staleSessions.map(({ id }) => id),
      { signal },
    ),
  );
  return { revoked: staleSessions.filter((record) => record.epoch === stored.value.epoch).length };
};

/**
 * Runs a deletion of records that are already invalid, and ignores an AppError. Remaining records expire with their
 * leases.
 */
export const tryCleanup = async (cleanup: () => Promise<unknown>): Promise<void> => {
  try {
    await cleanup();
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
  }
};
