import { AppError } from '@quorate/core/errors/app-error';
import type { AccessView } from '../authentication/access-view';
import type { CredentialsRow, UserChange, UsersStore } from '../users/store';
import type { SessionsStore } from './store';

type EndDeps = {
  readonly view: AccessView;
  readonly users: Pick<UsersStore, 'get' | 'saveCredentials'>;
  readonly store: SessionsStore;
};

/**
 * Ends all sessions of a user at once, by raising the epoch of the credentials; removing the records behind it is tidying up. Resolves to
 * how many there were as far as this replica knows. Throws what the store throws.
 */
export const endSessions = async (
  deps: EndDeps,
  of: { userId: string },
  signal: AbortSignal,
): Promise<{ revoked: number }> => {
  for (;;) {
    const stored = await deps.users.get(of.userId, signal);
    if (!stored) return { revoked: 0 };
    const revoked = await saveWithNewEpoch(
      deps,
      { stored: stored.credentials, credentials: stored.credentials.value, keep: null },
      signal,
    );
    if (revoked !== null) return revoked;
  }
};

type Saving = {
  readonly stored: Parameters<UsersStore['saveCredentials']>[0];
  readonly credentials: CredentialsRow;
  /** Id of a session that goes on. */
  readonly keep: string | null;
  /** What else changes of the user in that moment. */
  readonly user?: UserChange | undefined;
};

/** Writes credentials so that every session of the user but one ends in the same moment. Null: they were changed meanwhile, nothing happened. */
export const saveWithNewEpoch = async (
  deps: EndDeps,
  saving: Saving,
  signal: AbortSignal,
): Promise<{ revoked: number } | null> => {
  const { stored, keep } = saving;
  const credentials = { ...saving.credentials, epoch: stored.value.epoch + 1 };
  const kept = keep === null ? null : await deps.store.get(keep, signal);
  const session = kept && {
    row: { ...kept.value, epoch: credentials.epoch },
    lease: kept.lease,
    expected: kept.modRevision,
  };
  const result = await deps.users.saveCredentials(
    stored,
    { credentials, ...(session ? { session } : {}), ...(saving.user ? { user: saving.user } : {}) },
    { signal },
  );
  if (!result.ok) return null;
  const ended = [...deps.view.sessions().values()]
    .map(({ value }) => value)
    .filter((row) => row.userId === credentials.id && row.id !== keep);
  await deps.view.settle(result.revision, signal);
  await tidyUp(() =>
    deps.store.remove(
      ended.map(({ id }) => id),
      { signal },
    ),
  );
  return { revoked: ended.filter((row) => row.epoch === stored.value.epoch).length };
};

/** Removes records that nobody believes any more. It may fail: what stays goes with its lease. */
export const tidyUp = async (work: () => Promise<unknown>): Promise<void> => {
  try {
    await work();
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
  }
};
