/** Bounds the sign-ins and the sessions of a project member, because each of them is stored and audited. */

import { AppError } from '@quorate/core/errors/app-error';
import { HOUR_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';
import type { AccessView } from '../authentication/access-view';
import { getUserRoles, isProjectMember } from '../authentication/effective-roles';
import type { UserRecord } from '../definitions/user';

type BudgetDeps = { readonly view: Pick<AccessView, 'groups' | 'sessions'>; readonly clock: Pick<Clock, 'now'> };

export const MAX_SIGN_INS_PER_HOUR = 60;
export const MAX_SESSIONS = 100;

/** Creates the checks of one replica. They do not apply to users who are not limited to projects. */
export const createSessionBudgets = ({ view, clock }: BudgetDeps) => {
  /** The times of the recent sign-ins by user ID, oldest first. */
  const signIns = new Map<string, readonly number[]>();
  return {
    /** Counts a sign-in or the transfer of a session. Throws `RATE_LIMITED`. */
    countSignIn: (user: UserRecord): void => {
      if (!isProjectMember(getUserRoles(view, user))) return;
      const nowMs = clock.now();
      const recent = (signIns.get(user.id) ?? []).filter((atMs) => atMs > nowMs - HOUR_MS);
      if (recent.length >= MAX_SIGN_INS_PER_HOUR)
        throw new AppError('RATE_LIMITED', {
          message: `${user.userName} has reached the limit of ${MAX_SIGN_INS_PER_HOUR} sign-ins per hour`,
          hint: 'Use an API token in scripts, or retry later. This limit cannot be raised.',
          data: { retryAfterSeconds: Math.ceil(((recent[0] ?? nowMs) + HOUR_MS - nowMs) / 1_000) },
        });
      signIns.set(user.id, [...recent, nowMs]);
    },
    /** Returns the IDs of the least recently used sessions that exceed the user's limit. */
    listExcessSessions: (user: UserRecord): string[] => {
      if (!isProjectMember(getUserRoles(view, user))) return [];
      return [...view.sessions().values()]
        .map(({ value }) => value)
        .filter(({ userId }) => userId === user.id)
        .sort((a, b) => b.lastUsedAtMs - a.lastUsedAtMs)
        .slice(MAX_SESSIONS)
        .map(({ id }) => id);
    },
  };
};
