/** What the API shows of the records of this room. */
import type { ApiToken, Session, User } from '@quorate/core/api/access';
import type { SessionAnswer } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiTokenRow } from '../../store/api-tokens-store';
import type { SessionRow } from '../../store/sessions-store';
import type { UserRow } from '../../store/users-store';
import type { AccessView, Marks } from './access-view';
import { IDLE_MS, tokenState } from './authenticate';
import type { LastUsed } from './last-used';
import { pauseIdOf } from './throttle';

type Known = {
  readonly view: Pick<AccessView, 'pauses' | 'users' | 'marks' | 'apiTokens'>;
  readonly lastUsed: Pick<LastUsed, 'ofSession' | 'ofToken'>;
  readonly nowMs: number;
};

const NO_MARKS: Marks = { epoch: 0, hasPassword: false, hasSecondFactor: false, mustChangePassword: false, lastSignInAtMs: null };

export const describeUser = ({ view, nowMs }: Omit<Known, 'lastUsed'>, user: { value: UserRow; modRevision: bigint }): User => {
  const { value: row } = user;
  const marks = view.marks(row.id) ?? NO_MARKS;
  const blockedUntilMs = view.pauses().get(pauseIdOf(row.userName))?.value.blockedUntilMs ?? 0;
  const isLocked = blockedUntilMs > nowMs;
  return {
    id: row.id,
    userName: row.userName,
    displayName: row.displayName,
    role: row.role,
    state: row.isDisabled ? 'disabled' : isLocked ? 'locked' : 'active',
    lockedUntil: isLocked ? toIso(blockedUntilMs) : null,
    hasPassword: marks.hasPassword,
    hasSecondFactor: marks.hasSecondFactor,
    mustChangePassword: marks.mustChangePassword,
    oidcSubject: row.oidcSubject,
    createdAt: toIso(row.createdAtMs),
    createdBy: row.createdBy,
    lastSignInAt: marks.lastSignInAtMs === null ? null : toIso(marks.lastSignInAtMs),
    etag: user.modRevision.toString(),
  };
};

export const describeSessionUser = (row: UserRow, marks: Marks | null): SessionAnswer['user'] => ({
  id: row.id,
  userName: row.userName,
  displayName: row.displayName,
  role: row.role,
  hasSecondFactor: marks?.hasSecondFactor ?? false,
  mustChangePassword: marks?.mustChangePassword ?? false,
  hasPassword: marks?.hasPassword ?? false,
  hasIdentity: row.oidcSubject !== null,
});

export const describeSession = ({ view, lastUsed }: Omit<Known, 'nowMs'>, row: SessionRow, current: string | null): Session => {
  const lastUsedAtMs = lastUsed.ofSession(row);
  return {
    id: row.id,
    userId: row.userId,
    userName: view.users().get(row.userId)?.value.userName ?? row.userId,
    isCurrent: row.id === current,
    createdAt: toIso(row.createdAtMs),
    lastUsedAt: toIso(lastUsedAtMs),
    idleExpiresAt: toIso(Math.min(lastUsedAtMs + IDLE_MS, row.expiresAtMs)),
    expiresAt: toIso(row.expiresAtMs),
    from: row.from,
    agent: row.agent,
    method: row.method,
  };
};

export const describeApiToken = ({ view, lastUsed, nowMs }: Known, row: ApiTokenRow): ApiToken => {
  const used = lastUsed.ofToken(row);
  return {
    id: row.id,
    name: row.name,
    role: row.role,
    scopes: row.scopes,
    state: tokenState(view, row, nowMs),
    createdAt: toIso(row.createdAtMs),
    createdBy: row.createdBy,
    parentId: row.parentId ?? null,
    expiresAt: row.expiresAtMs === null ? null : toIso(row.expiresAtMs),
    lastUsedAt: used.atMs === null ? null : toIso(used.atMs),
    lastUsedFrom: used.from,
  };
};

/** What is asked of a list, and what stands beside the rows of its answer. */
export type PageWish = { readonly limit: number; readonly cursor?: string | undefined; readonly search?: string | undefined };
export type PageEnd = { nextCursor: string | null; total?: number };

/** One page of rows that are sorted, after the cursor, which has the form of such a key. Throws INVALID_INPUT for one that has not. */
export const pageOf = <T>(
  rows: readonly T[],
  page: { limit: number; cursor?: string | undefined },
  { keyOf, cursorForm }: PageOrder<T>,
): { rows: T[]; nextCursor: string | null; total: number } => {
  const { cursor } = page;
  if (cursor !== undefined && !cursorForm.test(cursor))
    throw new AppError('INVALID_INPUT', {
      message: 'cursor: is not the nextCursor of an earlier page of this list',
      hint: 'Leave it out to begin with the first page.',
    });
  const sorted = rows.map((row) => ({ row, key: keyOf(row) })).sort((a, b) => (a.key < b.key ? -1 : 1));
  const from = cursor === undefined ? sorted : sorted.filter(({ key }) => key > cursor);
  const shown = from.slice(0, page.limit);
  return { rows: shown.map(({ row }) => row), nextCursor: from.length > shown.length ? (shown.at(-1)?.key ?? null) : null, total: rows.length };
};

/** How a list is ordered: by a text of each row; the last one of a page is the cursor of the next. */
export type PageOrder<T> = { readonly keyOf: (row: T) => string; readonly cursorForm: RegExp };

/** The newest first. */
export const newestFirst: PageOrder<{ readonly createdAtMs: number; readonly id: string }> = {
  keyOf: (row) => `${(9_999_999_999_999 - row.createdAtMs).toString().padStart(13, '0')}.${row.id}`,
  cursorForm: /^\d{13}\.[0-9a-z]{1,64}$/,
};

const toIso = (ms: number): string => new Date(ms).toISOString();
