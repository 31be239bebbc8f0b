import type { Session } from '@quorate/core/api/access';

export type SessionGroup = {
  readonly userId: string;
  readonly userName: string;
  readonly sessions: readonly Session[];
};

/** By user, the reader's own first, the others by name; within a user as listed. */
export const groupSessions = (sessions: readonly Session[], selfId: string | null): SessionGroup[] =>
  [...new Set(sessions.map(({ userId }) => userId))]
    .map((userId) => {
      const own = sessions.filter((session) => session.userId === userId);
      return { userId, userName: own[0]?.userName ?? userId, sessions: own };
    })
    .sort(
      (a, b) => Number(b.userId === selfId) - Number(a.userId === selfId) || a.userName.localeCompare(b.userName, 'en'),
    );

/** The present session last: those before it could not be ended without it. */
export const idsToEnd = (sessions: readonly Pick<Session, 'id' | 'isCurrent'>[]): string[] =>
  [...sessions].sort((a, b) => Number(a.isCurrent) - Number(b.isCurrent)).map(({ id }) => id);
