// Groups and orders sign-in sessions for the Sessions panel and the user drawer.

import type { Session } from '@quorate/core/api/access';

export type SessionGroup = {
  readonly userId: string;
  readonly userName: string;
  readonly sessions: readonly Session[];
};

/**
 * Groups sessions by user. The current user (`selfId`) comes first, and the other users are sorted by name. Sessions
 * keep their order within a group.
 */
export const groupSessions = (sessions: readonly Session[], selfId: string | null): SessionGroup[] =>
  [...new Set(sessions.map(({ userId }) => userId))]
    .map((userId) => {
      const userSessions = sessions.filter((session) => session.userId === userId);
      return { userId, userName: userSessions[0]?.userName ?? userId, sessions: userSessions };
    })
    .sort(
      (a, b) => Number(b.userId === selfId) - Number(a.userId === selfId) || a.userName.localeCompare(b.userName, 'en'),
    );

/**
 * Returns the session IDs in the order in which to revoke them. The current session comes last, because it
 * authenticates the requests that revoke the others.
 */
export const getIdsToRevoke = (sessions: readonly Pick<Session, 'id' | 'isCurrent'>[]): string[] =>
  [...sessions].sort((a, b) => Number(a.isCurrent) - Number(b.isCurrent)).map(({ id }) => id);
